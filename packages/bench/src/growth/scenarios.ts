/** What users do with many ACLs, topics, groups, records and jobs. Each call of the trial is one measured step. */
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import type { Trial } from './trial.ts'

interface Scenario {
  readonly title: string
  /** The usual size. */
  readonly size: number
  readonly run: (trial: Trial) => Promise<void>
}

const LINES_PER_POST = 5000
const JOBS_PER_TAKE = 100

export const SCENARIOS: readonly Scenario[] = [
  { title: 'ACLs', size: 1300, run: acls },
  { title: 'topics', size: 170, run: topics },
  { title: 'groups and their events', size: 370, run: groups },
  { title: 'records', size: 23_000, run: records },
  { title: 'downloads', size: 23_000, run: downloads },
  { title: 'postponed jobs', size: 730, run: jobs },
  { title: 'backups and restores', size: 37, run: (trial) => backups(trial, trial.path()) },
  { title: 'backups in a bucket', size: 37, run: bucketBackups },
]

async function acls(trial: Trial): Promise<void> {
  const { name } = trial
  const principal = `User:${name}shop`
  await trial.client('createAcls for one topic')
  await trial.client('listAcls')
  await trial.client('deleteAcls by principal')
  const rules = trial.times((i) => `  - { principal: ${principal}, allow: read, topic: t${i} }\n`)
  const file = trial.path(`acls:\n${rules.join('')}`)
  await trial.command('apply', ['apply', file, '--execute'])
  await trial.command('acl list', ['acl', 'list'])
  await trial.command('acl remove', ['acl', 'remove', principal, ...trial.times((i) => `--topic=t${i}`)])
  await trial.client('createAcls for one user')
  await trial.command('apply --prune', ['apply', trial.path('acls: []'), '--prune', 'acls', '--execute'])
  await trial.client('createAcls for one user')
  const removal = JSON.stringify({ removePrincipal: principal })
  await trial.http('list', (request) => request('GET /api/v1/acls'))
  await trial.http('plan of a removal', (request) => request('POST /api/v1/acls/plan', removal))
  await trial.http('removal', (request) => request('PATCH /api/v1/acls', removal))
}

async function topics(trial: Trial): Promise<void> {
  const entries = trial.times((i) => `  - { name: ${trial.name}${i}, settings: { retention.ms: 86400000 } }\n`)
  await trial.client('createTopics')
  await trial.client('send to each topic')
  await trial.client('describeConfigs and listOffsets')
  await trial.command('topic list', ['topic', 'list'])
  await trial.command('apply', ['apply', trial.path(`topics:\n${entries.join('')}`), '--execute'])
  await trial.http('list', (request) => request('GET /api/v1/topics'))
  const overview = ['cluster', 'last-hour'].map((path) => `GET /api/v1/${path}`)
  await trial.http(
    'overview',
    async (request) => (await Array.fromAsync(overview, (one) => request(one))).join(),
    /"traffic"/,
  )
  await trial.client('deleteTopics')
}

async function groups(trial: Trial): Promise<void> {
  const first = `${trial.name}0`
  await trial.client('alterGroupOffsets, with an event for each group')
  await trial.client('describeGroups')
  await trial.command('group list', ['group', 'list'])
  await trial.http('list', (request) => request('GET /api/v1/groups'))
  await trial.http('lagging groups', (request) => request('GET /api/v1/groups-behind'), /"furthest"/)
  await trial.client('alterGroupOffsets, with many events for one group')
  await trial.command('group describe', ['group', 'describe', first], /reset/i)
  await trial.http('events', (request) => request(`GET /api/v1/groups/${first}/events`), /reset/i)
  await trial.client('deleteGroups')
}

async function records(trial: Trial): Promise<void> {
  const { name } = trial
  const topic = `${name}0`
  const path = `/topics/${topic}/records`
  const lines = trial.times((i) => JSON.stringify({ value: { order: `${name}${i}`, total: i % 977 } }))
  await trial.client('sendBatch')
  await trial.client('forEach')
  await trial.command('consume', ['consume', topic, '--from', 'beginning'])
  await trial.http('read', (request) => request(`GET ${path}`))
  await trial.http('search', (request) => request(`GET /api/v1${path}?from=oldest&search=absent`), /"end"/)
  await trial.command('produce', ['produce', topic, '--file', trial.path(lines.join('\n'))], /^/)
  const posts = Array.from({ length: Math.ceil(lines.length / LINES_PER_POST) }, (_, i) =>
    lines.slice(i * LINES_PER_POST, (i + 1) * LINES_PER_POST).join('\n'),
  )
  await trial.http(
    'write',
    async (request) =>
      (await Array.fromAsync(posts, (body) => request(`POST ${path}`, body, 'application/x-ndjson'))).at(-1)!,
    /"offset"/,
  )
  const directory = trial.path()
  await trial.command('backup create', ['backup', 'create', directory, '--topic', topic], /Created/)
  await trial.command(
    'backup restore',
    ['backup', 'restore', directory, '--topic', topic, '--as', `${topic}-copy`, '--execute'],
    /Restored 1 topic/,
  )
}

async function downloads(trial: Trial): Promise<void> {
  await trial.client('sendBatch')
  for (const format of ['jsonl', 'csv']) {
    const route = `GET /api/v1/topics/${trial.name}0/records/download?from=oldest&format=${format}`
    await trial.http(`download as ${format}`, (request) => request(route))
  }
}

async function jobs(trial: Trial): Promise<void> {
  const queue = `${trial.name}0`
  await trial.client('add jobs')
  await trial.client('postpone jobs')
  await trial.command('queue describe', ['queue', 'describe', queue, '--json'], new RegExp(`: ${trial.size},`))
  await trial.client('add jobs')
  await trial.http('take and postpone', async (request) => {
    let taken = ''
    for (let left = trial.size; left > 0;) {
      const text = await request(`POST /queues/${queue}/take?limit=${JOBS_PER_TAKE}&waitMs=20000`)
      const receipts = (JSON.parse(text) as { jobs: { receipt: string }[] }).jobs.map(({ receipt }) => receipt)
      await request(`POST /queues/${queue}/postpone?delayMs=3600000`, JSON.stringify({ receipts }))
      left -= receipts.length
      taken += text
    }
    return taken
  })
  await trial.http('counts', (request) => request(`GET /api/v1/groups/${queue}/jobs`), /"delayed"/)
}

/** Each topic has a record and a group. */
async function backups(trial: Trial, location: string): Promise<void> {
  const selection = ['--topic', `${trial.name}*`]
  await trial.client('topics with a record and a group')
  await trial.command('backup create', ['backup', 'create', location, ...selection], /Created/)
  await trial.command('second backup create', ['backup', 'create', location, ...selection, '--keep', 1], /Created/)
  await trial.client('deleteTopics')
  await trial.command('backup restore', ['backup', 'restore', location, ...selection, '--execute'])
  await trial.client('deleteTopics')
}

async function bucketBackups(trial: Trial): Promise<void> {
  // The commands inherit made-up credentials in place of the machine's.
  useKeys()
  await using s3 = await S3Server.start()
  await backups(trial, `s3://${BUCKET}/${trial.name}?endpoint=${s3.endpoint}&region=us-east-1`)
}
