/** A streamed response. The next chunk is computed when the caller has read the previous one. */

/**
 * Marks a response as a stream, as hono's `streamSSE` and `streamText` do. The runtime buffers every other body, and
 * sends its length.
 */
const CHUNKED = { 'transfer-encoding': 'chunked' }

/**
 * Waits for the first chunk, so that an error before that chunk can still set the HTTP status. `parts` is closed when
 * the caller disconnects.
 */
export async function streamResponse(parts: AsyncIterable<string>, contentType: string): Promise<Response> {
  const iterator = parts[Symbol.asyncIterator]()
  const encoder = new TextEncoder()
  const send = (stream: ReadableStreamDefaultController<Uint8Array>, { done, value }: IteratorResult<string>): void =>
    done === true ? stream.close() : stream.enqueue(encoder.encode(value))
  const first = await iterator.next()
  const body = new ReadableStream<Uint8Array>(
    {
      start: (stream) => send(stream, first),
      pull: async (stream) => send(stream, await iterator.next()),
      cancel: async () => void (await iterator.return?.()),
    },
    { highWaterMark: 0 },
  )
  return new Response(body, { headers: { 'content-type': contentType, ...CHUNKED } })
}
