/** `POST /orders` responds when the brokers have stored the order. */
import { after } from 'next/server'
import { DisposedError, RecordTooLargeError } from 'ottla'
import { services } from '../../lib/services'
import '../../lib/shipping'

export async function POST(request: Request): Promise<Response> {
  const responded = new Promise<void>((resolve) => after(resolve))
  services.responses.add(responded)
  void responded.then(() => services.responses.delete(responded))
  const value = await request.text()
  // PostgreSQL would reject this text, and the consumer would then wait at that order.
  if (value.includes('\0')) return new Response('The order must be text in UTF-8', { status: 400 })
  const id = crypto.randomUUID()
  try {
    await services.kafka.send('orders', { key: id, value }, { timeoutMs: 10_000 })
    return Response.json({ id }, { status: 202 })
  } catch (error) {
    if (error instanceof RecordTooLargeError) return new Response('The order is too large', { status: 413 })
    if (error instanceof DisposedError) return new Response('The server is shutting down', { status: 503 })
    throw error
  }
}
