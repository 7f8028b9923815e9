/** A metadata store that one process serves to others. */
export { SharedStore } from './shared-store.ts'
export type { StoreReply, StoreRequest } from './store-calls.ts'
export { StoreServer } from './store-server.ts'
