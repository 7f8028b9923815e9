/**
 * The Debian packages that the tests and the benchmark need. As root, installs missing packages with apt-get, one process at a time.
 * Otherwise the tests are skipped with a message that names the missing package. With CI=true, a missing package is a failure, so that no
 * test is skipped unnoticed.
 */
import { existsSync, globSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PYTHON, run } from './processes.ts'

/** Chromium without its user interface, because that interface accounts for most of the CPU time of each new page. */
export const CHROMIUM = '/usr/bin/chromium-headless-shell'

/** Debian keeps the server's programs off the PATH, in a folder for each version. `POSTGRES_BIN` names another folder. */
export function postgresProgram(name: string): string {
  const [installed = ''] = globSync('/usr/lib/postgresql/*/bin/initdb').toSorted().slice(-1)
  return join(process.env['POSTGRES_BIN'] ?? dirname(installed), name)
}

interface Tool {
  /** The package names, separated by spaces. */
  readonly package: string
  /** Whether the tool is installed and works. */
  readonly works: () => Promise<boolean>
}

const TOOLS = {
  kcat: { package: 'kcat', works: () => ends('kcat', ['-V']) },
  python3: { package: 'python3', works: () => ends(PYTHON, ['-c', 'import pty']) },
  'python3-confluent-kafka': {
    package: 'python3-confluent-kafka',
    works: () => ends(PYTHON, ['-c', 'import confluent_kafka']),
  },
  'python3-jsonschema': {
    package: 'python3-jsonschema python3-yaml',
    works: () => ends(PYTHON, ['-c', 'import jsonschema, yaml']),
  },
  /** An installed strace may still not work: a container may forbid tracing. */
  strace: { package: 'strace', works: () => ends('strace', ['-o', '/dev/null', 'true']) },
  iptables: { package: 'iptables', works: () => ends('iptables', ['--version']) },
  'etcd-server': { package: 'etcd-server', works: () => ends('etcd', ['--version']) },
  postgresql: { package: 'postgresql', works: () => ends(postgresProgram('postgres'), ['--version']) },
  pgbouncer: { package: 'pgbouncer', works: () => ends('/usr/sbin/pgbouncer', ['--version']) },
  chromium: { package: 'chromium-headless-shell', works: () => ends(CHROMIUM, ['--version']) },
  nginx: { package: 'nginx', works: () => ends('/usr/sbin/nginx', ['-v']) },
  'syslog-ng': {
    package: 'syslog-ng-core syslog-ng-mod-http',
    works: async () => globSync('/usr/lib/syslog-ng/*/libhttp.so').length > 0,
  },
  prometheus: { package: 'prometheus', works: () => ends('promtool', ['--version']) },
  spin: { package: 'spin gcc libc6-dev', works: () => ends('spin', ['-V']) },
  gcc: { package: 'gcc libc6-dev', works: async () => existsSync('/usr/include/stdio.h') && existsSync('/usr/bin/cc') },
  openssl: { package: 'openssl', works: () => ends('openssl', ['version']) },
  edict: { package: 'edict', works: async () => existsSync('/usr/share/edict/edict') },
  /** Needed to compile the benchmark's load generators. */
  'librdkafka-dev': {
    package: 'librdkafka-dev gcc libc6-dev',
    works: async () => existsSync('/usr/include/librdkafka/rdkafka.h') && existsSync('/usr/bin/cc'),
  },
  /** Needed by the benchmark's load generator for TLS. */
  'libssl-dev': {
    package: 'libssl-dev',
    works: async () => existsSync('/usr/include/openssl/ssl.h'),
  },
} as const satisfies Readonly<Record<string, Tool>>

export type ToolName = keyof typeof TOOLS

/** Only manual tests and benchmarks need these. */
const NOT_FOR_TESTS: readonly ToolName[] = ['iptables', 'libssl-dev']
const TEST_TOOLS = (Object.keys(TOOLS) as ToolName[]).filter((name) => !NOT_FOR_TESTS.includes(name))

/** The packages that `npm test` installs. CONTRIBUTING.md has the same list. */
export const TEST_PACKAGES: readonly string[] = packagesOf(TEST_TOOLS).toSorted()

/** How long a test file waits while another test file uses apt-get, in seconds. */
const LOCK_SECONDS_MAX = 300
const INSTALL_MS_MAX = 420_000

/**
 * Options for `test`: empty if all tools work (missing tools are installed first), and otherwise `skip` with the reason.
 * Throws instead if CI=true.
 */
export async function needs(...names: readonly ToolName[]): Promise<{ skip?: string }> {
  const missing = await installMissing(names)
  if (missing.length === 0) return {}
  const reason = `needs ${missing.join(', ')} from Debian (apt-get install ${packagesOf(missing).join(' ')})`
  if (process.env['CI'] === 'true') throw new Error(`Cannot test: ${reason}`)
  return { skip: reason }
}

/** Installs the missing tools, if this process has permission. Returns the tools that still do not work. */
export async function installMissing(names: readonly ToolName[]): Promise<ToolName[]> {
  const missing = await missingOf(names)
  if (missing.length === 0 || !canInstall()) return missing
  await install(missing)
  return await missingOf(missing)
}

/**
 * If one package is not available, apt-get installs none. The tests then install their own packages individually, or report the missing
 * ones.
 */
export async function installTestPackages(): Promise<void> {
  await installMissing(TEST_TOOLS)
}

function packagesOf(names: readonly ToolName[]): string[] {
  return [...new Set(names.flatMap((name) => TOOLS[name].package.split(' ')))]
}

async function missingOf(names: readonly ToolName[]): Promise<ToolName[]> {
  const works = await Promise.all(names.map((name) => TOOLS[name].works()))
  return names.filter((_name, index) => !works[index])
}

function canInstall(): boolean {
  return process.getuid?.() === 0 && existsSync('/usr/bin/apt-get')
}

/**
 * The package lists are updated only if they lack the packages, as in a new container. A failure is only printed, because the caller checks
 * the tools again.
 */
async function install(names: readonly ToolName[]): Promise<void> {
  const packages = packagesOf(names).join(' ')
  const get = 'apt-get -qq -o DPkg::Lock::Timeout=60'
  const add = `${get} install -y --no-install-recommends ${packages}`
  const script = `${add} || { ${get} update && ${add}; }`
  const lock = join(tmpdir(), 'ottla-apt-get.lock')
  const args = ['--timeout', String(LOCK_SECONDS_MAX), lock, 'sh', '-c', script]
  // The last two keep sysvinit and systemd from starting the servers on their default ports.
  const env = { DEBIAN_FRONTEND: 'noninteractive', RUNLEVEL: '1', SYSTEMD_OFFLINE: '1' }
  const finished = await run('flock', args, { env, timeoutMs: INSTALL_MS_MAX })
  if (finished.exitCode !== 0) process.stderr.write(`Cannot install ${packages}: ${finished.errors}\n`)
}

async function ends(command: string, args: readonly string[]): Promise<boolean> {
  try {
    return (await run(command, args)).exitCode === 0
  } catch {
    return false
  }
}
