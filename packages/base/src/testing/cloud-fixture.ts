/** Settings for tests of Google's and Azure's stores. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import type { TestContext } from 'node:test'
import type { TlsIdentity } from '../network/tls/tls-settings.ts'
import { azureAccount } from '../objects/azure/azure-account.ts'
import { azureAuthorization } from '../objects/azure/azure-authorization.ts'
import type { RestLocation } from '../objects/bucket/rest-client.ts'
import { FaultyServer, type Rejection, type ServerReply, type ServerRequest } from './faulty-server.ts'

/** The variables that the stores, their libraries and those libraries' HTTP clients read. */
const CLOUD_VARIABLE =
  /^(AZURE_|GOOGLE_|GCE_|GCLOUD_|CLOUDSDK_|MSAL_|MSI_|IDENTITY_|METADATA_SERVER|STORAGE_EMULATOR|(HTTPS?|ALL)_PROXY$)/i

/**
 * Replaces the clouds' environment variables until the test ends, so that it neither uses the machine's credentials nor
 * looks for a metadata server.
 */
export function useCloudVariables(t: Pick<TestContext, 'after'>, variables: Readonly<Record<string, string>>): void {
  const current = () => Object.entries(process.env).filter(([name]) => CLOUD_VARIABLE.test(name))
  const replace = (values: object): void => {
    for (const [name] of current()) delete process.env[name]
    Object.assign(process.env, values)
  }
  const before = Object.fromEntries(current())
  t.after(() => replace(before))
  replace({
    METADATA_SERVER_DETECTION: 'none',
    // On a machine in Google's cloud, the library ignores the variable above.
    GCE_METADATA_HOST: '127.0.0.1:9',
    CLOUDSDK_CONFIG: import.meta.dirname,
    AZURE_TOKEN_CREDENTIALS: 'EnvironmentCredential',
    ...variables,
  })
}

export const LOCATION: RestLocation = {
  bucket: 'ottla-test',
  prefix: 'cluster-1/',
  endpoint: null,
  authorities: null,
  idleTimeoutMs: 120_000,
}

/** Timers whose sleeps end at once, and advance `nowMs`. */
export class SkippingTimers {
  nowMs = 0

  async sleep(delayMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
    signal?.throwIfAborted()
    this.nowMs += delayMs
  }
}

type Respond = (request: ServerRequest) => ServerReply | Promise<ServerReply>

/**
 * A server whose responses come from a function. Its errors have Azure's form, whose status Google's store understands
 * too.
 */
export class ScriptedServer extends FaultyServer {
  readonly #respond: Respond

  private constructor(respond: Respond, identity: TlsIdentity | null) {
    super(identity)
    this.#respond = respond
  }

  static async start(respond: Respond, identity: TlsIdentity | null = null): Promise<ScriptedServer> {
    return await new ScriptedServer(respond, identity).listen()
  }

  protected respond(request: ServerRequest): ServerReply | Promise<ServerReply> {
    return this.#respond(request)
  }

  protected errorReply({ message }: Rejection): ServerReply {
    const body = `<?xml version="1.0"?><Error><Code>${message}</Code><Message>Told by a test\nRequestId:1</Message></Error>`
    return { headers: { 'x-ms-error-code': message }, body }
  }
}

/** Starts a server that forwards its requests to a port on 127.0.0.1. */
export function faultyProxy(port: number): Promise<ScriptedServer> {
  return ScriptedServer.start(async ({ method, url, headers, body }) => {
    const sent = request({ host: '127.0.0.1', port, method, path: url.pathname + url.search, headers, agent: false })
    const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage]
    const { 'transfer-encoding': _chunked, ...forwarded } = response.headers
    return { status: response.statusCode!, headers: forwarded, body: Buffer.concat(await response.toArray()) }
  })
}

/** Creates the container of `LOCATION` in the account that these variables name. */
export async function createContainer(variables: Readonly<Record<string, string>>): Promise<void> {
  const account = azureAccount({ account: null, endpoint: null }, variables)
  const attempt = {
    method: 'PUT',
    url: new URL(`${account.endpoint}/${LOCATION.bucket}?restype=container`),
    headers: {},
  }
  await azureAuthorization(account, LOCATION.idleTimeoutMs)(attempt, new AbortController().signal)
  assert.equal((await fetch(attempt.url, attempt)).status, 201)
}
