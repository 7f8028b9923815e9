/** The entry point for what the brokers remember: who writes and reads which topics, and the events of groups. */

export { listClients, NOT_REPORTED } from './list-clients.ts'
export { listEvents } from './list-events.ts'
