/** The metadata store in memory, and the view of it that each broker gets. */
export { type MemoryContent, type MemoryFaults, MemoryStore, memoryContent } from './memory-store.ts'
export { StoreView } from './store-view.ts'
