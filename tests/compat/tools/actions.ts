/** Every script in Kafka's `bin/` with its actions, in the order in which they run. */
import type { Action } from './action.ts'
import { CLUSTER_ACTIONS } from './actions/cluster.ts'
import { CONFIG_ACTIONS } from './actions/configs.ts'
import { CONNECT_ACTIONS } from './actions/connect.ts'
import { FILE_ACTIONS } from './actions/files.ts'
import { GROUP_ACTIONS } from './actions/groups.ts'
import { OUTAGE_ACTIONS, PLACEMENT_ACTIONS } from './actions/placement.ts'
import { RECORD_ACTIONS } from './actions/records.ts'
import { SECURITY_ACTIONS } from './actions/security.ts'
import { TOPIC_ACTIONS } from './actions/topics.ts'
import { TRANSACTION_ACTIONS } from './actions/transactions.ts'

const OFFLINE = 'Connects to no broker'

const NOT_COMPARED: readonly Action[] = [
  {
    script: 'connect-mirror-maker',
    action: '',
    remark:
      'Not run. It is built on the workers of Kafka Connect. [`ottla link`](../../docs/operate/migration.md) replaces it',
  },
  { script: 'connect-plugin-path', action: '`list`, `sync-manifests`', remark: OFFLINE },
  {
    script: 'kafka-jmx',
    action: '',
    remark: 'Does not work, because Ottla has no JMX. Read its [metrics](../../docs/reference/metrics.md) over HTTP',
  },
  {
    script: 'kafka-metadata-shell',
    action: '',
    remark: `${OFFLINE}. It reads KRaft’s log, which Ottla does not have`,
  },
  { script: 'kafka-run-class', action: '', remark: `${OFFLINE}. The other scripts start Java with it` },
  { script: 'kafka-server-start', action: '', remark: 'Starts Kafka. Use `ottla start server.properties`' },
  { script: 'kafka-server-stop', action: '', remark: `${OFFLINE}, and finds only Java processes. Send SIGTERM` },
  {
    script: 'kafka-storage',
    action: '`format`, `info`',
    remark: `${OFFLINE}. Omit this step: Ottla prepares an empty directory itself, and rejects one that Kafka has formatted`,
  },
  { script: 'kafka-storage', action: '`random-uuid`, `version-mapping`, `feature-dependencies`', remark: OFFLINE },
  {
    script: 'trogdor',
    action: '`agent`, `coordinator`, `client`, `agent-client`',
    remark: 'Not run. It is the test framework of Kafka’s developers, and its servers listen on all addresses',
  },
]

export const ACTIONS: readonly Action[] = [
  ...TOPIC_ACTIONS,
  ...CONFIG_ACTIONS,
  ...SECURITY_ACTIONS,
  ...PLACEMENT_ACTIONS,
  ...RECORD_ACTIONS,
  ...GROUP_ACTIONS,
  ...TRANSACTION_ACTIONS,
  ...FILE_ACTIONS,
  ...CONNECT_ACTIONS,
  ...CLUSTER_ACTIONS,
  ...OUTAGE_ACTIONS,
  ...NOT_COMPARED,
]
