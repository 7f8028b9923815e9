/**
 * Compares the metrics that a running broker exposes with docs/reference/metrics.md, after using the features that have
 * their own metrics.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, describe, test } from 'node:test'
import { RawClient } from '@ottla/broker/testing/raw-client.ts'
import { ZERO_UUID } from '@ottla/protocol'
import { GetTelemetrySubscriptions } from '@ottla/protocol/apis/71-get-telemetry-subscriptions.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { OTTLA, REPOSITORY, run } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const PAGE = readFileSync(join(REPOSITORY, 'docs/reference/metrics.md'), 'utf8')
const ROWS = new Map(
  Array.from(PAGE.matchAll(/^\| `(\w+)` \| (\w+) \| (.*?) \|/gm), ([, name, type, labels]) => [
    name!,
    { type, labels },
  ]),
)

async function scrape(): Promise<string> {
  using directory = new TempDirectory('metrics')
  mkdirSync(directory.of('objects'))
  const settings = [`object.store=file://${directory.of('objects')}`, 'remote.log.storage.system.enable=true']
  const args = ['--http', '127.0.0.1:0', ...settings.flatMap((setting) => ['--set', setting])]
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data'), args })
  const ottla = async (command: string, input = ''): Promise<void> => {
    const { exitCode, errors } = await run(OTTLA, [...command.split(' '), '-b', broker.bootstrap], { input })
    assert.equal(exitCode, 0, errors)
  }
  await ottla('topic create t --set remote.storage.enable=true --set diskless.enable=true')
  await ottla('produce t', 'a\nb\n')
  await ottla('group reset-offsets readers --topic t --to earliest --execute')
  await ottla('group alter workers --set share.auto.offset.reset=earliest')
  await ottla('consume t --share workers --count 1')
  using client = await RawClient.connect(Number(broker.bootstrap.split(':')[1]))
  await client.request(GetTelemetrySubscriptions, 0, { clientInstanceId: ZERO_UUID })
  await (await fetch(`${broker.httpUrl}/api/v1/topics`)).text()
  return await waitUntil('the first judgement of the groups', async () => {
    const text = await (await fetch(`${broker.httpUrl}/metrics`)).text()
    return /^ottla_group_lag_seconds/m.test(text) && { found: text }
  })
}

describe('the metrics of a running broker', () => {
  let exposed: string
  before(async () => {
    exposed = await scrape()
  })

  test('the reference has every metric that a broker exposes, with its type and labels', () => {
    for (const feature of ['share', 'remote', 'diskless', 'client_metrics', 'group_lag', 'console']) {
      assert.match(exposed, new RegExp(`^ottla_${feature}_`, 'm'))
    }
    for (const [, name, type, samples] of exposed.matchAll(/^# TYPE (\S+) (\w+)\n((?:[^#].*\n)*)/gm)) {
      const row = ROWS.get(name!)
      assert.equal(row?.type, type, name!)
      for (const [, label] of samples!.matchAll(/[{,](\w+)="/g)) {
        assert.ok(label === 'le' || row!.labels!.includes(`\`${label}\``), `${name} has the label ${label}`)
      }
    }
  })
})
