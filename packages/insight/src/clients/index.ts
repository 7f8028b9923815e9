/** The entry point for the list of clients: who writes and reads which topics. */

export { listClients } from './list-clients.ts'
