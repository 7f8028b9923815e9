import { MemoryObjectStore } from './memory-object-store.ts'
import { objectContract } from './object-contract.ts'

objectContract('MemoryObjectStore', async () => new MemoryObjectStore())
