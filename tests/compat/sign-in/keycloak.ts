/**
 * Runs the setup of docs/operate/single-sign-on.md with Keycloak, whose client and settings it takes from that page:
 * the scenarios of company.ts, Confluent's serializers, and the services in front of Apache Kafka. Maven fetches Keycloak
 * into `~/.cache/ottla` on first use.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { parseProperties } from '@ottla/base'
import { CertificateAuthority } from '../../support/certificates.ts'
import { Child } from '../../support/child.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { pythonProgram } from '../foreign/toolchains.ts'
import { beforeKafka } from './before-kafka.ts'
import {
  CLIENT_SECRET,
  type Company,
  consoleUrlAt,
  manualBlock,
  PASSWORD,
  PEOPLE,
  type Provider,
  SCENARIOS,
  startCompany,
} from './company.ts'

const VERSION = '26.7.3'
const START_MS_MAX = 900_000
const JVM = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx768M -Djava.net.preferIPv4Stack=true'

function realmOf(consoleUrl: string, standaloneUrl: string): object {
  const client = JSON.parse(manualBlock('json').replaceAll('https://kafka.example.com', consoleUrl))
  const { protocolMappers } = client
  const people = Object.entries(PEOPLE).map(([username, groups]) => ({
    id: username,
    username,
    groups,
    enabled: true,
    email: `${username}@example.com`,
    firstName: username[0]!.toUpperCase() + username.slice(1),
    lastName: 'Example',
    credentials: [{ type: 'password', value: PASSWORD }],
  }))
  const billing = { username: 'service-account-billing', serviceAccountClientId: 'billing', groups: ['payments'] }
  return {
    realm: 'company',
    enabled: true,
    groups: PEOPLE['carol']!.map((name) => ({ id: name, name })),
    clients: [
      {
        ...client,
        id: 'console',
        secret: CLIENT_SECRET,
        redirectUris: [...client.redirectUris, `${standaloneUrl}/oidc/callback`],
      },
      { clientId: 'services', secret: 'SECRET', serviceAccountsEnabled: true, protocolMappers },
      { clientId: 'billing', secret: 'SECRET', serviceAccountsEnabled: true, protocolMappers },
    ],
    users: [...people, { ...billing, enabled: true }],
  }
}

async function unpack(directory: TempDirectory): Promise<string> {
  const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'ottla', 'keycloak')
  const archive = join(cache, `keycloak-quarkus-dist-${VERSION}.tar.gz`)
  const artifact = `-Dartifact=org.keycloak:keycloak-quarkus-dist:${VERSION}:tar.gz`
  if (!existsSync(archive))
    await succeed('mvn', ['-q', '-B', 'dependency:copy', artifact, `-DoutputDirectory=${cache}`], {
      timeoutMs: START_MS_MAX,
    })
  await succeed('tar', ['-xzf', archive, '-C', directory.path], { timeoutMs: START_MS_MAX })
  return directory.of(`keycloak-${VERSION}`)
}

async function startKeycloak(port: number, realm: object): Promise<Provider & AsyncDisposable> {
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('keycloak'))
  const home = await unpack(directory)
  mkdirSync(join(home, 'data/import'), { recursive: true })
  writeFileSync(join(home, 'data/import/company-realm.json'), JSON.stringify(realm))
  const log = openSync(directory.of('log'), 'w')
  const env = {
    JAVA_OPTS: JVM,
    KC_BOOTSTRAP_ADMIN_USERNAME: 'admin',
    KC_BOOTSTRAP_ADMIN_PASSWORD: PASSWORD,
  }
  const args = ['start-dev', '--http-host=127.0.0.1', `--http-port=${port}`, '--cache=local', '--import-realm']
  const child = new Child([join(home, 'bin/kc.sh'), ...args], { env, stdout: log, stderr: log })
  stack.defer(async () => void (await child.stop()))
  const origin = `http://127.0.0.1:${port}`
  const issuer = `${origin}/realms/company`
  const isUp = async (): Promise<boolean> => {
    assert.ok(child.isRunning, readFileSync(directory.of('log'), 'utf8'))
    return (await fetch(issuer).catch(() => null))?.ok === true
  }
  await waitUntil('Keycloak', isUp, { timeoutMs: START_MS_MAX, intervalMs: 1_000 })
  const running = stack.move()
  return {
    issuer,
    keysUrl: `${issuer}/protocol/openid-connect/certs`,
    setTokenSeconds: (seconds) =>
      administer(origin, {
        line: 'PUT clients/console',
        json: { attributes: { 'access.token.lifespan': `${seconds}` } },
      }),
    removeFromPayments: (user) => administer(origin, { line: `DELETE users/${user}/groups/payments` }),
    // Keycloak asks only if it gets no ID token, which a large session lacks.
    confirmSignOut: async (page, user) => (user === 'carol' ? await page.locator('#kc-logout').click() : undefined),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  }
}

async function administer(origin: string, { line, json }: { line: string; json?: object }): Promise<void> {
  const body = new URLSearchParams({
    grant_type: 'password',
    client_id: 'admin-cli',
    username: 'admin',
    password: PASSWORD,
  })
  const login = await fetch(`${origin}/realms/master/protocol/openid-connect/token`, { method: 'POST', body })
  const { access_token: token } = (await login.json()) as { access_token: string }
  const [method, path] = line.split(' ') as [string, string]
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const response = await fetch(`${origin}/admin/realms/company/${path}`, {
    method,
    headers,
    body: JSON.stringify(json),
  })
  assert.equal(response.status, 204, await response.text())
}

async function serializers({ provider, brokers }: Company, ca: CertificateAuthority): Promise<void> {
  const text = manualBlock('properties', 'bearer.auth')
    .replace('https://login.example.com/realms/company', provider.issuer)
    .replace('schema.registry.url=https://kafka1:9093', `url=https://${brokers.bootstrap.split(',')[0]}`)
  const settings = {
    ...Object.fromEntries(parseProperties(text).map(({ key, value }) => [key, value])),
    'ssl.ca.location': ca.cert,
  }
  const [python, ...args] = await pythonProgram('oauth_serializers.py', [])
  const { output } = await succeed(python, [...args, JSON.stringify(settings), 'pay-in', 'salaries'])
  assert.equal(output.toString(), 'pay-in {"cents": 250}\nsalaries 403\n')
}

async function main(): Promise<void> {
  const [port, keycloakPort, standalonePort] = (await reservePorts(3)) as [number, number, number]
  using ca = await CertificateAuthority.make()
  await using keycloak = await startKeycloak(
    keycloakPort,
    realmOf(consoleUrlAt(port), `http://localhost:${standalonePort}`),
  )
  await using company = await startCompany(keycloak, { ca, port })
  const parts = {
    ...SCENARIOS,
    'Confluent’s serializers act with the permissions of their group': () => serializers(company, ca),
    'the services accept tokens and sign people in, in front of Apache Kafka': () =>
      beforeKafka(company, standalonePort),
  }
  const named = Object.entries<(company: Company) => Promise<void>>(parts)
  await runParts(named.map(([name, part]) => ({ name, run: () => part(company) })))
}

await main()
