/**
 * The checks with Kafka's tools that need one broker's files or processes, and so are no part of the comparison
 * (actions.ts).
 */
import assert from 'node:assert/strict'
import { BrokerProcess } from '../../support/broker-process.ts'
import { COMPACTED_LOG_CHECKS } from './compacted-log-checks.ts'
import { DIRECTORY_MOVE_CHECKS } from './directory-move-checks.ts'
import { LOG_FILE_CHECKS } from './log-file-checks.ts'
import { RETENTION_CHECKS } from './retention-checks.ts'
import { SHARED_LOG_CHECKS } from './shared-log-checks.ts'
import type { ToolCheck } from './tool-check.ts'
import type { ToolSession } from './tool-session.ts'

export const TOOL_CHECKS: readonly ToolCheck[] = [
  ...DIRECTORY_MOVE_CHECKS,
  ...LOG_FILE_CHECKS,
  ...RETENTION_CHECKS,
  ...SHARED_LOG_CHECKS,
  ...COMPACTED_LOG_CHECKS,
  { name: 'kafka-storage', run: formatted },
  {
    name: 'kafka-acls without an authorizer',
    run: async (session) =>
      assert.match(
        await session.fail('kafka-acls', ['--list']),
        /SecurityDisabledException: No authorizer is configured/,
      ),
  },
]

async function formatted(session: ToolSession): Promise<void> {
  for (const roles of ['broker', 'broker,controller']) {
    const dataDir = session.directory.of(`formatted-${roles.length}`)
    const [id, controller] = roles === 'broker' ? [2, ''] : [1, ',CONTROLLER://127.0.0.1:9093']
    const settings = session.directory.write('kraft.properties', [
      ...[`node.id=${id}`, `process.roles=${roles}`, `log.dirs=${dataDir}`],
      ...[`listeners=PLAINTEXT://127.0.0.1:9092${controller}`, 'controller.listener.names=CONTROLLER'],
      'controller.quorum.voters=1@127.0.0.1:9093',
    ])
    await session.succeed('kafka-storage', ['format', '-t', 'MkU3OEVBNTcwNTJENDM2Qg', '-c', settings])
    await assert.rejects(BrokerProcess.start({ dataDir }), /Apache Kafka has formatted it/, roles)
  }
}
