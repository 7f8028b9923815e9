/** The reader of `_schemas` and its state, for code that needs the registry's content without its HTTP API. */
export { DEFAULT_CONTEXT } from '../subject-names.ts'
export { RegistryReader } from './reader.ts'
export { RegistryState } from './state.ts'
export { SCHEMAS_TOPIC } from './topic.ts'
