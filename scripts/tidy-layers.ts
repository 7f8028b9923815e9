/**
 * Checks the allowed imports between packages, between the levels of the broker (ARCHITECTURE.md, layers), and between the rooms
 * of a folder. Also finds cycles of imports. Imports of types count in both.
 */
import { type Finding, finding, importsOf, ownPath, type SourceUnit } from './tidy-source.ts'

interface PackageRule {
  /** Packages from which every file may be imported; '*' for all packages. */
  readonly imports: readonly string[] | '*'
  /** From these packages only the listed files may be imported. */
  readonly only?: Readonly<Record<string, readonly string[]>>
  /** The same, but only for tests. */
  readonly inTests?: Readonly<Record<string, readonly string[]>>
}

const PACKAGES: Readonly<Record<string, PackageRule>> = {
  base: { imports: [] },
  protocol: { imports: ['base'] },
  client: { imports: ['base', 'protocol'] },
  // What a service is, and what runs it. It knows no broker, so no service does.
  service: { imports: ['base', 'protocol', 'client'], inTests: { broker: ['broker.ts'] } },
  // The views of a cluster that the console and `ottla top` share.
  insight: { imports: ['base', 'protocol', 'client'], inTests: { broker: ['broker.ts'] } },
  // The command line has no protocol code.
  cli: {
    imports: ['base', 'client', 'insight', 'server'],
    only: {
      broker: ['bucket/bucket.ts', 'configured-objects.ts', 'log/inspection/dump.ts', 'log/inspection/verify.ts'],
    },
    inTests: { broker: ['testing/linked-clusters.ts', 'testing/still-world.ts'], protocol: ['records/batch.ts'] },
  },
  // The console is a client of the cluster, as every other program.
  console: {
    imports: ['base', 'protocol', 'client', 'insight', 'service'],
    inTests: { broker: ['broker.ts', 'local-cluster.ts'] },
  },
  // A follower fetches through a client connection; its tests need a fake broker. A link to another cluster is a client of both.
  broker: {
    imports: ['base', 'protocol'],
    only: {
      client: [
        'connection.ts',
        'admin.ts',
        'admin/link-access.ts',
        'admin/link-verification.ts',
        'admin/mirrors.ts',
        'admin/share-group-offsets.ts',
        'client.ts',
        'consumer/fetched-batch.ts',
        'consumer/fetcher.ts',
        'consumer/group/offset-requests.ts',
        'consumer/partition-position.ts',
        'coordinator.ts',
        'offsets.ts',
        'retry.ts',
        'sasl.ts',
      ],
    },
    inTests: { client: ['admin/task-failures.ts', 'fake-broker.ts', 'producer/producer.ts'] },
  },
  // `ottla start`: the processes of brokers, and the host of services.
  server: { imports: ['base', 'protocol', 'client', 'broker', 'service', 'console'] },
  // The entry points of the installed package only export from these packages.
  ottla: { imports: ['client', 'protocol'], only: { broker: ['broker.ts', 'config.ts', 'local-cluster.ts'] } },
  // A transport for an application of NestJS, on the client.
  nestjs: { imports: ['base', 'protocol', 'client'], inTests: { broker: ['broker.ts'] } },
  // It controls brokers from outside: through their ports and Kafka's protocol.
  testing: {
    imports: ['base', 'protocol', 'client'],
    only: { broker: ['broker.ts', 'config.ts', 'metadata/store/memory-store.ts', 'metadata/store/store-view.ts'] },
  },
  simulator: { imports: '*' },
  // The benchmark also runs brokers, Apache Kafka and etcd.
  bench: {
    imports: '*',
    only: {
      interop: [
        'interop/apache-kafka.ts',
        'interop/broker-process.ts',
        'interop/certificates.ts',
        'interop/debian.ts',
        'interop/etcd/etcd-process.ts',
        'interop/processes.ts',
      ],
    },
  },
  interop: { imports: '*' },
  // Examples import only what a program of a user can import.
  examples: { imports: ['client'], only: { broker: ['broker.ts'] } },
  scripts: {
    imports: ['base'],
    only: {
      protocol: ['testing/schema.ts'],
    },
  },
}

/** No other package may import these, except the files listed under `only`. */
const ENDS = ['simulator', 'bench', 'interop', 'examples', 'scripts']

interface BrokerPart {
  /** A folder (ends in '/') or a file in packages/broker/src. The first match counts. */
  readonly path: string
  /** Parts with the same name may import each other. Other parts of the same level may not. */
  readonly name: string
  readonly level: number
  /** May open connections to other brokers. */
  readonly connects?: true
}

const BROKER: readonly BrokerPart[] = [
  { path: 'metadata/image/metadata-image.ts', name: 'image', level: 0 },
  { path: 'config.ts', name: 'config', level: 0 },
  { path: 'config/', name: 'config', level: 0 },
  { path: 'health/', name: 'health', level: 0 },
  { path: 'probes/', name: 'probes', level: 0 },
  { path: 'log/', name: 'log', level: 1 },
  { path: 'metadata/', name: 'metadata', level: 1, connects: true },
  { path: 'security/', name: 'security', level: 1 },
  { path: 'quotas/', name: 'quotas', level: 1 },
  { path: 'partition/', name: 'partition', level: 2, connects: true },
  { path: 'bucket/', name: 'bucket', level: 3 },
  { path: 'coordinator/', name: 'coordinator', level: 3, connects: true },
  { path: 'share/', name: 'share', level: 3 },
  { path: 'telemetry/', name: 'telemetry', level: 3 },
  { path: 'link/', name: 'link', level: 3, connects: true },
  { path: 'handlers/', name: 'handlers', level: 4 },
  { path: 'network/', name: 'network', level: 5 },
  { path: 'admin/', name: 'admin', level: 5 },
  { path: 'lifecycle/', name: 'top', level: 6, connects: true },
  { path: 'integration/', name: 'top', level: 6, connects: true },
  // Shared by tests of all levels. No other file may import it.
  { path: 'testing/', name: 'testing', level: 7, connects: true },
]

/**
 * The rooms of the large folders of a package, from the lowest to the highest: a file may import its own room and lower
 * ones. A file of the folder that no other entry names belongs to the entry of the folder itself; './' is `src`.
 */
const ROOMS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  base: [['./', 'time/', 'logging/', 'disk/', 'threads/', 'process/', 'network/', 'objects/']],
  // A client without a schema registry loads nothing of it.
  client: [['./', 'registry/']],
  broker: [
    [
      'log/log-errors.ts',
      'log/settings.ts',
      'log/read-lease.ts',
      'log/files/',
      'log/journal/',
      'log/tail/',
      'log/diskless/reference.ts',
      'log/segment/',
      'log/producers/',
      'log/remote/',
      'log/diskless/',
      'log/recovery/',
      'log/compaction/',
      'log/',
      'log/testing.ts',
      'log/compaction/compact-log.ts',
      'log/compaction/testing.ts',
      'log/inspection/',
    ],
    ['metadata/store/', 'metadata/image/', 'metadata/commands/', 'metadata/controller/', 'metadata/membership/'],
    [
      'partition/storage/',
      'partition/throttle/',
      'partition/diskless/diskless-records.ts',
      'partition/remote/',
      'partition/diskless/',
      'partition/remote/remote-storage.ts',
      'partition/leader/',
      'partition/follower/',
      'partition/',
      'partition/replication/',
      'partition/upkeep/',
      'partition/log-opener.ts',
      'partition/partitions.ts',
    ],
    ['coordinator/runtime/', 'coordinator/share/', 'coordinator/group/', 'coordinator/transaction/'],
    [
      'handlers/fetch-session/',
      'handlers/request/',
      'handlers/partitions/',
      'handlers/config/',
      'handlers/fetch/',
      'handlers/produce/',
      'handlers/share/',
      'handlers/',
      'handlers/dispatch/',
    ],
  ],
}

/** `broker.ts` and the other files directly in `src`. */
const TOP: BrokerPart = { path: '', name: 'top', level: 6, connects: true }

export function layerFindings(units: readonly SourceUnit[]): Finding[] {
  const findings: Finding[] = []
  for (const unit of units) {
    for (const { specifier, node } of importsOf(unit)) {
      const target = ownPath(unit, specifier)
      const message = target === null ? null : whyNot(unit.path, target)
      if (message !== null) findings.push(finding(unit, node, 'layers', message))
    }
  }
  return [...findings, ...cycleFindings(units)]
}

function whyNot(from: string, to: string): string | null {
  const [source, target] = [packageOf(from), packageOf(to)]
  if (PACKAGES[source] === undefined) return `package "${source}" is not in the table of scripts/tidy-layers.ts`
  if (source === target) return source === 'broker' ? whyNotInBroker(from, to) : whyNotInRooms(from, to)
  const { imports, only, inTests } = PACKAGES[source]
  const isForTests = from.endsWith('.test.ts') || brokerPart(from)?.name === 'testing'
  if (isForTests && inTests?.[target]?.includes(insidePackage(to))) return null
  const files = only?.[target]
  if (ENDS.includes(target) && files === undefined) return `nobody imports ${target}`
  if (files === undefined && (imports === '*' || imports.includes(target))) return null
  if (files === undefined) return `${source} may not import ${target}`
  if (!files.includes(insidePackage(to))) return `${source} may import only ${files.join(', ')} of ${target}`
  if (source === 'broker' && brokerPart(from)?.connects !== true) return `${from} may not open connections`
  return null
}

function whyNotInBroker(from: string, to: string): string | null {
  const [source, target] = [brokerPart(from), brokerPart(to)]
  if (source === null || target === null) return `${from} or ${to} is in a folder that is not in the table`
  if (target.name === 'testing' && from.endsWith('.test.ts')) return null
  // All files may import the lowest level, also the files of that level.
  if (target.level < source.level || target.level === 0) return null
  if (source.name === target.name) return whyNotInRooms(from, to)
  return `${source.name} (level ${source.level}) may not import ${target.name} (level ${target.level})`
}

/** Both files are of one package. */
function whyNotInRooms(from: string, to: string): string | null {
  if (from.endsWith('.test.ts')) return null
  for (const rooms of ROOMS[packageOf(from)] ?? []) {
    const [source, target] = [roomOf(rooms, insidePackage(from)), roomOf(rooms, insidePackage(to))]
    if (source < 0 || target <= source) continue
    return `${rooms[source]} may not import ${rooms[target]}, which is above it`
  }
  return null
}

/** The index of the longest matching entry; −1 if there is none. */
function roomOf(rooms: readonly string[], path: string): number {
  const fits = (room: string): boolean =>
    room === './' || (room.endsWith('/') ? path.startsWith(room) : isFileOrItsTest(path, room))
  const entry = rooms.filter(fits).toSorted((left, right) => right.length - left.length)[0]
  return entry === undefined ? -1 : rooms.indexOf(entry)
}

function brokerPart(path: string): BrokerPart | null {
  const inside = insidePackage(path)
  const part = BROKER.find((candidate) =>
    candidate.path.endsWith('/') ? inside.startsWith(candidate.path) : isFileOrItsTest(inside, candidate.path),
  )
  return part ?? (inside.includes('/') ? null : TOP)
}

function isFileOrItsTest(path: string, file: string): boolean {
  return path === file || path === file.replace(/\.ts$/, '.test.ts')
}

/** `packages/<name>/…`, `interop/…`, `examples/…` or `scripts/…`. */
function packageOf(path: string): string {
  const [first = '', second = ''] = path.split('/')
  return first === 'packages' ? second : first
}

function insidePackage(path: string): string {
  return path.replace(/^packages\/[^/]+\/src\//, '')
}

/** Reports each cycle of imports once. */
function cycleFindings(units: readonly SourceUnit[]): Finding[] {
  const byPath = new Map(units.map((unit) => [unit.path, unit]))
  const done = new Set<string>()
  const findings: Finding[] = []
  const visit = (unit: SourceUnit, way: readonly string[]): void => {
    if (done.has(unit.path)) return
    for (const { specifier, node } of importsOf(unit)) {
      const target = byPath.get(ownPath(unit, specifier) ?? '')
      if (target === undefined) continue
      const start = [...way, unit.path].indexOf(target.path)
      if (start < 0) visit(target, [...way, unit.path])
      else findings.push(cycle(unit, node, [...way, unit.path].slice(start)))
    }
    done.add(unit.path)
  }
  for (const unit of units) visit(unit, [])
  return findings
}

function cycle(unit: SourceUnit, node: Parameters<typeof finding>[1], paths: readonly string[]): Finding {
  return finding(unit, node, 'cycle', [...paths, paths[0]].join(' → '))
}
