/** Thrown in the cases where Kafka closes the connection instead of responding. */
export class ConnectionCloseError extends Error {
  override readonly name = 'ConnectionCloseError'
}
