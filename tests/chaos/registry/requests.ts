/** Request helpers and schemas for the schema registry's fault and scale tests. */

export interface Reply {
  readonly status: number
  readonly body: {
    readonly id?: number
    readonly version?: number
    readonly schema?: string
    readonly message?: string
  }
}

/** Sends a POST if there is a body. Rejects if there is no response in time. */
export async function send(
  url: string,
  { body, timeoutMs = 35_000 }: { body?: object; timeoutMs?: number } = {},
): Promise<Reply> {
  const post = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(url, { ...post, signal: AbortSignal.timeout(timeoutMs) })
  return { status: response.status, body: (await response.json()) as Reply['body'] }
}

/**
 * An Avro record of about 400 bytes, in its stored form. All records with the same name are compatible with each other.
 */
export function schemaOf(name: string, variant: string | number): string {
  const fields = Array.from({ length: 8 }, (_, i) => ({ name: `field${i}`, type: 'long', default: 0 }))
  return JSON.stringify({ type: 'record', name, doc: `${variant}`, fields })
}
