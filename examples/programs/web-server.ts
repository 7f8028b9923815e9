/** Accepts orders over HTTP, and responds when they are stored. Rejects orders while the brokers cannot keep up. */
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { Kafka } from 'ottla'

const kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092', clientId: 'shop' })
const producer = await kafka.producer({ compression: 'lz4', deliveryTimeoutMs: 10_000 })

const server = createServer(async (request, response) => {
  // A connection that was busy at `server.close()` stays open, and a proxy would keep using it.
  if (!server.listening) response.setHeader('connection', 'close')
  if (!producer.hasCapacity) return response.writeHead(503, { 'retry-after': '1' }).end()
  try {
    const { partition, offset } = await producer.send('orders', { value: await text(request) })
    response.end(JSON.stringify({ partition, offset }))
  } catch (error) {
    console.error(error)
    response.writeHead(500).end()
  }
})
server.listen(Number(process.env['PORT'] ?? 8080), '127.0.0.1', () => console.log(JSON.stringify(server.address())))

process.once('SIGTERM', () => {
  // Let in-flight HTTP requests complete before closing the producer.
  server.close(() => void kafka.close())
})
