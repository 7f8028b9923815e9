/**
 * The Debian packages that the tests and the benchmark need. As root, missing packages are installed, unless
 * OTTLA_TEST_INSTALL=false. Otherwise their tests are skipped with a message that names the package. With CI=true, a
 * missing package is a failure, so that no test is skipped unnoticed. A package that would replace one of the machine's
 * is never installed, and its tests are skipped in CI too.
 */
import { existsSync, globSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PYTHON, run } from './processes.ts'

/** Chromium without its user interface, because that interface accounts for most of the CPU time of each new page. */
export const CHROMIUM = '/usr/bin/chromium-headless-shell'

export const FIREFOX = '/usr/bin/firefox-esr'

/** The pattern of the library that shifts a process's clock. */
export const FAKETIME = '/usr/lib/*/faketime/libfaketime.so.1'

/**
 * Debian keeps the server's programs off the PATH, in a folder for each version. `POSTGRES_BIN` names another folder.
 */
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
  'python3-kafka': { package: 'python3-kafka', works: () => ends(PYTHON, ['-c', 'import kafka']) },
  'python3-pytest': { package: 'python3-pytest', works: () => ends(PYTHON, ['-c', 'import pytest']) },
  /** An installed strace may still not work: a container may forbid tracing. */
  strace: { package: 'strace', works: () => ends('strace', ['-o', '/dev/null', 'true']) },
  iptables: { package: 'iptables', works: () => ends('iptables', ['--version']) },
  'etcd-server': { package: 'etcd-server', works: () => ends('etcd', ['--version']) },
  postgresql: { package: 'postgresql', works: () => ends(postgresProgram('postgres'), ['--version']) },
  pgbouncer: { package: 'pgbouncer', works: () => ends('/usr/sbin/pgbouncer', ['--version']) },
  kerberos: {
    package: 'krb5-admin-server krb5-kdc krb5-user libfaketime libsasl2-modules-gssapi-mit',
    works: async () =>
      ['/usr/sbin/{kadmin.local,krb5kdc}', '/usr/bin/kinit', FAKETIME, '/usr/lib/*/sasl2/libgssapiv2.so'].flatMap(
        (pattern) => globSync(pattern),
      ).length === 5,
  },
  chromium: { package: 'chromium-headless-shell', works: () => ends(CHROMIUM, ['--version']) },
  firefox: { package: 'firefox-esr', works: async () => existsSync(FIREFOX) },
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
  /** These two are needed by the benchmark's volumes. */
  'libfuse3-dev': { package: 'libfuse3-dev', works: async () => existsSync('/usr/include/fuse3/fuse.h') },
  mkfs: {
    package: 'e2fsprogs xfsprogs',
    works: async () => (await ends('mkfs.ext4', ['-V'])) && (await ends('mkfs.xfs', ['-V'])),
  },
} as const satisfies Readonly<Record<string, Tool>>

export type ToolName = keyof typeof TOOLS

/** Only interop programs and measurements need these. */
const NOT_FOR_TESTS: readonly ToolName[] = ['iptables', 'libssl-dev', 'libfuse3-dev', 'mkfs']
export const TEST_TOOLS = (Object.keys(TOOLS) as ToolName[]).filter((name) => !NOT_FOR_TESTS.includes(name))

/** The packages that the test runner installs. tests/guide.md has the same list. */
export const TEST_PACKAGES: readonly string[] = packagesOf(TEST_TOOLS).toSorted()

/** How long a test file waits while another test file uses apt-get, in seconds. */
const LOCK_SECONDS_MAX = 300
const INSTALL_MS_MAX = 420_000

/**
 * Options for `test`: empty if all tools work (missing tools are installed first), and otherwise `skip` with the
 * reason. Throws instead if CI=true.
 */
export async function needs(...names: readonly ToolName[]): Promise<{ skip?: string }> {
  const missing = await installMissing(names)
  if (missing.length === 0) return {}
  const removed = await removedBy(missing)
  if (removed.length > 0)
    return { skip: `needs ${missing.join(', ')} from Debian, which would remove ${removed.join(', ')}` }
  const reason = `needs ${missing.join(', ')} from Debian (apt-get install ${packagesOf(missing).join(' ')})`
  if (process.env['CI'] === 'true') throw new Error(`Cannot test: ${reason}`)
  return { skip: reason }
}

/** Installs the missing tools, if this process may. Returns the tools that still do not work. */
export async function installMissing(names: readonly ToolName[]): Promise<ToolName[]> {
  const missing = await missingOf(names)
  if (missing.length === 0 || !canInstall()) return missing
  await install(missing)
  return await missingOf(missing)
}

/** Returns the command that installs these tools, except those that would remove a package; null if none is left. */
export async function installCommandFor(names: readonly ToolName[]): Promise<string | null> {
  const packages = packagesOf(await harmlessOf(names))
  return packages.length === 0 ? null : `sudo apt-get install --no-install-recommends --no-remove ${packages.join(' ')}`
}

function packagesOf(names: readonly ToolName[]): string[] {
  return [...new Set(names.flatMap((name) => TOOLS[name].package.split(' ')))]
}

async function missingOf(names: readonly ToolName[]): Promise<ToolName[]> {
  const works = await Promise.all(names.map((name) => TOOLS[name].works()))
  return names.filter((_name, index) => !works[index])
}

function canInstall(): boolean {
  return process.getuid?.() === 0 && existsSync('/usr/bin/apt-get') && process.env['OTTLA_TEST_INSTALL'] !== 'false'
}

/**
 * Returns the installed packages that conflict with these tools, as rsyslog does with syslog-ng. Needs no root, and
 * changes nothing.
 */
async function removedBy(names: readonly ToolName[]): Promise<string[]> {
  const args = ['install', '--simulate', '--no-install-recommends', ...packagesOf(names)]
  const plan = await run('apt-get', args).then(
    ({ output }) => output.toString(),
    () => '',
  )
  return Array.from(plan.matchAll(/^Remv (\S+)/gm), ([, name]) => name!)
}

async function harmlessOf(names: readonly ToolName[]): Promise<readonly ToolName[]> {
  if (names.length === 0 || (await removedBy(names)).length === 0) return names
  const harmless: ToolName[] = []
  for (const name of names) if ((await removedBy([name])).length === 0) harmless.push(name)
  return harmless
}

/**
 * A failure is only printed, because the caller checks the tools again. If one package is not available, apt-get
 * installs none, and each test then tries its own packages.
 */
async function install(names: readonly ToolName[]): Promise<void> {
  const packages = packagesOf(await harmlessOf(names))
  if (packages.length === 0) return
  process.stderr.write(
    `Installing with apt-get, because the tests run as root: ${packages.join(' ')}\n` +
      'No package is removed, and no service is started or enabled. To install nothing, set OTTLA_TEST_INSTALL=false.\n\n',
  )
  const lock = ['--timeout', String(LOCK_SECONDS_MAX), join(tmpdir(), 'ottla-apt-get.lock')]
  const script = join(import.meta.dirname, 'install-packages.sh')
  const finished = await run('flock', [...lock, 'sh', script, ...packages], { timeoutMs: INSTALL_MS_MAX })
  if (finished.exitCode !== 0) process.stderr.write(`Cannot install ${packages.join(' ')}: ${finished.errors}\n`)
}

async function ends(command: string, args: readonly string[]): Promise<boolean> {
  try {
    return (await run(command, args)).exitCode === 0
  } catch {
    return false
  }
}
