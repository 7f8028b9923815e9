/** Tools for the whole cluster. */
import { type Action, actionsOf, explained, lacks, wording } from '../action.ts'

const cluster = actionsOf('kafka-cluster')
const quorum = actionsOf('kafka-metadata-quorum')
const features = actionsOf('kafka-features')
const EPOCH = { varies: /Epoch: \d+/ }
const NO_VOTERS = {
  reason:
    'Fails as unsupported: there are no [KRaft controllers](../../docs/reference/kafka-differences.md#metadata-is-in-postgresql-or-etcd)',
}
const APIS = [
  {
    reason: `The APIs for KRaft controllers and for topology plug-ins are ${explained('unsupported', 'apiversions-lists-only-supported-apis')}`,
    text: /^(AddRaftVoter|RemoveRaftVoter|UnregisterController|StreamsGroupTopologyDescriptionUpdate)\(.*/,
  },
  {
    reason: `Those for ${explained('client metrics', 'client-metrics')} need no plug-in`,
    text: /^(GetTelemetrySubscriptions|PushTelemetry)\(.*/,
  },
  {
    reason: `Ottla also serves ${explained('older versions', 'versions-that-kafka-4-has-removed')}`,
    text: /(?<=\((2|8|9|19|20|23|27|29|30|31|32|34|35|38|39|40|41)\): )\d+(?= to)/,
  },
]
const REJECTED_UPDATE = wording(/(?<=^Could not \w+ \S+ to \d+\.).*/)
const groupAt = (level: number): RegExp =>
  new RegExp(`^Feature: group\\.version .* FinalizedVersionLevel: ${level} `, 'm')
const groupLine = { view: (output: string) => /^Feature: group\.version.*/m.exec(output)![0], ...EPOCH }

export const CLUSTER_ACTIONS: readonly Action[] = [
  cluster('`cluster-id`', (side) => side.run('kafka-cluster cluster-id', /^Cluster ID: [\w-]{22}$/m)),
  cluster('`list-endpoints`', (side) =>
    side.run('kafka-cluster list-endpoints', /^3 127\.0\.0\.1 <secured-3> null unfenced broker$/m),
  ),
  cluster(
    '`api-versions`',
    (side) => side.run('kafka-cluster api-versions', /Fetch\(1\): \d+ to (\d+) \[usable: \1\]/),
    ...APIS,
  ),
  cluster(
    '`unregister-controller`',
    (side) =>
      side.differently('kafka-cluster unregister-controller --id 7', {
        Kafka: /7.* not .*registered/,
        Ottla: /does not support the controller unregistration API/,
      }),
    NO_VOTERS,
  ),
  actionsOf('kafka-broker-api-versions')(
    '',
    (side) => side.run('kafka-broker-api-versions', /Produce\(0\): \d+ to (\d+) \[usable: \1\]/),
    ...APIS,
  ),
  quorum(
    '`describe --status`, `--replication`',
    async (side) => {
      await side.differently('kafka-metadata-quorum describe --status', {
        Kafka:
          /^LeaderId: 1\nLeaderEpoch: \d+\nHighWatermark: \d+\nMaxFollowerLag: 0\n.*\nCurrentVoters: \[\{"id": 1,[^{]*\]$/m,
        Ottla:
          /^LeaderId: [123]\nLeaderEpoch: \d+\nHighWatermark: \d+\nMaxFollowerLag: 0\nMaxFollowerLagTimeMs: 0\nCurrentVoters: .*"id": 1.*"id": 2.*"id": 3.*\nCurrentObservers: \[\]$/m,
      })
      for (const flag of ['', ' --human-readable']) {
        await side.differently(`kafka-metadata-quorum describe --replication${flag}`, {
          Kafka: /^1 \S+ \d+ 0 .* Leader(\n\d .* Observer){2}$/m,
          Ottla: /^\d \S+ (\d+) 0 \d.* Leader(\n\d \S+ \1 0 \d.* Follower){2}$/m,
        })
      }
      await side.fail('kafka-metadata-quorum describe --status', /ClusterAuthorizationException/, { as: 'guest' })
    },
    {
      reason:
        'The controller is the leader, every broker is a voter, and an offset is a [revision of the store](#the-metadata-quorum)',
    },
    wording(),
  ),
  quorum(
    '`add-controller`, `remove-controller`',
    async (side) => {
      const directoryId = 'JEXY6aqzQY-32P5TStzaFg'
      side.directory.write('meta.properties', [
        'version=1',
        'node.id=7',
        `cluster.id=${directoryId}`,
        `directory.id=${directoryId}`,
      ])
      side.directory.write('controller', [
        ...side.clientSettings(),
        ...['node.id=7', 'process.roles=controller', `log.dirs=${side.directory.path}`],
        ...['controller.listener.names=CONTROLLER', `listeners=CONTROLLER://${side.bootstrap}`],
      ])
      // Kafka's quorum is static here, so its controller rejects both requests.
      await side.differently(
        'kafka-metadata-quorum add-controller',
        { Kafka: /kraft\.version/, Ottla: /does not support ADD_RAFT_VOTER/ },
        { as: 'controller' },
      )
      await side.differently(`kafka-metadata-quorum remove-controller -i 7 -d ${directoryId}`, {
        Kafka: /kraft\.version/,
        Ottla: /does not support REMOVE_RAFT_VOTER/,
      })
    },
    NO_VOTERS,
  ),
  features(
    '`describe`',
    async (side) => {
      await side.run(
        'kafka-features describe',
        /^Feature: metadata\.version .* FinalizedVersionLevel: 4\.4-IV2/m,
        EPOCH,
      )
      await side.run('kafka-features describe --node-id 2', groupAt(1), EPOCH)
    },
    {
      reason: `Lists ${explained('`ottla.metadata`', 'ottlas-own-feature')} instead of ${explained('`kraft.version`', 'no-kraftversion')}`,
      text: /^Feature: (kraft\.version|ottla\.metadata) .*/,
    },
  ),
  features(
    '`downgrade`, `disable`',
    async (side) => {
      await side.run('kafka-features downgrade --feature group.version=0 --dry-run', /can be downgraded/)
      await side.run('kafka-features describe', groupAt(1), groupLine)
      await side.run('kafka-features downgrade --feature group.version=0', /was downgraded to 0/)
      await side.run('kafka-features disable --feature streams.version', /was disabled/)
      await side.until('kafka-features describe', groupAt(0), groupLine)
      await side.fail('kafka-features downgrade --release-version 3.9', /Could not downgrade metadata\.version/)
    },
    REJECTED_UPDATE,
  ),
  features(
    '`upgrade --feature`',
    async (side) => {
      await side.run('kafka-features upgrade --feature streams.version=1', /was upgraded to 1/)
      await side.fail('kafka-features upgrade --feature group.version=2', /Could not upgrade group\.version to 2/)
      await side.fail(
        'kafka-features upgrade --feature group.version=1',
        /Could not upgrade group\.version to 1.*(uthoriz|needs ALTER)/,
        { as: 'guest' },
      )
    },
    REJECTED_UPDATE,
  ),
  features('`upgrade --release-version`', async (side) => {
    await side.run('kafka-features upgrade --release-version 4.4 --dry-run', /group\.version can be upgraded to 1/)
    await side.run('kafka-features upgrade --release-version 4.4', /group\.version was upgraded to 1/)
    await side.until('kafka-features describe', groupAt(1), groupLine)
  }),
  features('`version-mapping`, `feature-dependencies`', async (side) => {
    await side.run('kafka-features version-mapping --release-version 4.4', /metadata\.version=33/)
    await side.run(
      'kafka-features feature-dependencies --feature eligible.leader.replicas.version=1',
      lacks(/has no dep/),
    )
  }),
  cluster(
    '`--bootstrap-controller` with a broker’s address',
    (side) => {
      const connection = `--bootstrap-controller ${side.bootstrap} --command-config ${side.directory.of('operator')}`
      return side.fail(`kafka-cluster cluster-id ${connection}`, /MismatchedEndpointTypeException/, { isBare: true })
    },
    wording(),
  ),
]
