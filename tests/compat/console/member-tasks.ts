/** The console of a team member, who may use one topic and one group of a cluster with others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lineOf, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { OperatedCluster } from './operated-cluster.ts'
import { show, type View } from './views.ts'

const ROWS = 'tr[data-row]'
const NEEDS = '.empty:has-text("You need the")'

export const MEMBER_VIEWS: readonly View[] = [
  { path: '/', loaded: `.own table[aria-label="Your groups"] ${ROWS}` },
  { path: '/topics?internal=true', loaded: `${ROWS}:has-text("ago")` },
  { path: '/topics/pay-in', loaded: ROWS },
  { path: '/topics/pay-in?tab=partitions', loaded: ROWS },
  { path: '/topics/pay-in?tab=groups', loaded: ROWS },
  { path: '/topics/pay-in?tab=settings', loaded: NEEDS },
  { path: '/groups', loaded: `${ROWS}:has-text("Lagging")` },
  { path: '/groups/pay-billing', loaded: ROWS },
  { path: '/schemas', loaded: ROWS },
  { path: '/schemas/pay-in-value', loaded: '.schema-text' },
  { path: '/brokers', loaded: ROWS },
  { path: '/brokers/1', loaded: NEEDS },
  { path: '/brokers/plan', loaded: NEEDS },
  { path: '/access', loaded: '.explain' },
  { path: '/access?tab=acls', loaded: NEEDS },
  { path: '/access?tab=explain&name=pay-in', loaded: '.explain table' },
  { path: '/access?tab=quotas', loaded: NEEDS },
  { path: '/audit', loaded: '.caution' },
]

/** Creates the team's topic, group and subject, and those of another team. The team's group is ten minutes behind. */
export async function fillTeams(
  { console, origins: [origin] }: OperatedCluster,
  members: readonly string[],
): Promise<void> {
  const { client } = console
  await using producer = new Producer(client)
  for (const [topic, group] of Object.entries({ 'pay-in': 'pay-billing', salaries: 'payroll' })) {
    await createTopics(client, [{ name: topic, assignments: [[1]] }])
    const timestampMs = Date.now() - 600_000
    for (let cents = 1; cents <= 3; cents++)
      await producer.send(topic, { value: JSON.stringify({ cents }), timestampMs })
    await alterGroupOffsets(client, group, { offsets: [{ topic, partition: 0, offset: 1 }] })
    const request = { method: 'POST', body: { type: 'AVRO', schema: '"string"' } }
    assert.ok((await console.request('admin', `${origin}/api/v1/subjects/${topic}-value/versions`, request)).ok)
  }
  for (const member of members)
    await console.addUser(
      member,
      ['read', 'topic', 'pay-in'],
      ['write', 'topic', 'pay-in'],
      ['read', 'group', 'pay-billing'],
    )
}

export function memberTasks(started: () => OperatedCluster): void {
  test('a team member sees its own topic and group, and leaves no denial in the audit trail but that of a real attempt', async () => {
    const {
      console,
      origins: [origin],
    } = started()
    await fillTeams(started(), ['mia'])
    const page = await console.open('mia', `${origin}/`)
    await page.getByText(/^Group "pay-billing" lags by \d+ minutes/).waitFor()
    assert.deepEqual(await page.locator('.tiles dt').allInnerTexts(), ['Your topics', 'Records', 'Lagging groups'])
    assert.match(
      (await page.locator('.connect').textContent())!,
      /security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256/,
    )
    assert.equal(await page.getByRole('link', { name: 'Audit' }).count(), 0)
    for (const view of MEMBER_VIEWS) {
      await show(page, view)
      assert.equal(await page.getByRole('alert').count(), 0, view.path)
      assert.doesNotMatch((await page.locator('main').textContent())!, /salaries|payroll/, view.path)
    }
    await page.context().close()

    await console.request('mia', `${origin}/api/v1/topics/salaries`, { method: 'DELETE' })
    const attempt = [
      'User:mia DeleteTopics topic salaries TOPIC_AUTHORIZATION_FAILED',
      'User:mia DELETE topic salaries 403',
    ]
    const events = await untilAudited(console.client, (all) => attempt.every((line) => all.map(lineOf).includes(line)))
    const denials = events.filter(({ activity_name }) => activity_name === 'Denied').map(lineOf)
    assert.deepEqual(
      denials.filter((line) => line.startsWith('User:mia') && !line.includes('salaries ')),
      [],
    )
  })
}
