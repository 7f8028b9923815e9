/** The reader and the writer of `_schemas`, and its state, for code that needs the registry without its HTTP API. */
export { DEFAULT_CONTEXT } from '../subject-names.ts'
export { CHANGE_HEADER, RegistryReader } from './reader.ts'
export { RegistryState } from './state.ts'
export { RegistryStore } from './store.ts'
export { SCHEMAS_TOPIC } from './topic.ts'
