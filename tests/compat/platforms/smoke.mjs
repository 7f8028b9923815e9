/**
 * `node smoke.mjs [STEP…]`, in a project that has the package, with the Node of the platform under test. Tests the features that depend on
 * the system: native code, files, locks, processes and sockets. Needs no shell. A step also fails if the broker logs an error.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { createRequire } from 'node:module'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka } from 'ottla'
import { Broker } from 'ottla/broker'
import { TestCluster } from 'ottla/testing'

/** These timeouts only guard against hangs; an emulated processor is about twenty times slower. */
const STEP_MS_MAX = 300_000
const WAIT_MS_MAX = 120_000
const MANIFEST = createRequire(import.meta.url).resolve('ottla/package.json')
const OTTLA = join(dirname(MANIFEST), createRequire(import.meta.url)(MANIFEST).bin.ottla)
const SETTINGS = [
  'log.retention.check.interval.ms=500',
  'log.initial.task.delay.ms=0',
  'log.segment.delete.delay.ms=200',
  'log.cleaner.backoff.ms=300',
].flatMap((setting) => ['--set', setting])
const START = [OTTLA, 'start', '--listen', '127.0.0.1:0', '--end-with-stdin', ...SETTINGS]
const SMALL_SEGMENTS = { 'segment.bytes': '1048576' }

// The name has a space and a non-ASCII letter, as many home directories do.
const home = resolve(mkdtempSync('smoke ö '))
const data = join(home, 'data')
const errors = []
let broker
let kafka

async function start(...args) {
  const child = spawn(process.execPath, [...START, ...args])
  broker = { child, ended: once(child, 'close'), bootstrap: undefined }
  let lastLine = ''
  createInterface(child.stderr).on('line', (line) => {
    lastLine = line
    if (line.includes('"level":"error"')) errors.push(line)
  })
  const failed = broker.ended.then(() => assert.fail(`The broker has exited: ${lastLine}`))
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), failed])
  broker.bootstrap = line.replace('ready kafka://', '')
  kafka = new Kafka({ brokers: broker.bootstrap })
}

async function stop() {
  await kafka.close()
  broker.child.stdin.end()
  assert.deepEqual(await broker.ended, [0, null])
}

async function kill() {
  await kafka.close()
  broker.child.kill('SIGKILL')
  await broker.ended
}

async function command(args, input = '') {
  const child = spawn(process.execPath, [OTTLA, ...args, '-b', broker.bootstrap])
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (part) => (text += part))
  child.stdin.end(input)
  assert.equal((await once(child, 'close'))[0], 0, text)
  return text
}

/** Does not use `fetch`, which cannot connect to any server under Wine 8. */
async function page(path) {
  const [response] = await once(get(`http://${broker.bootstrap}${path}`, { agent: false }), 'response')
  assert.equal(response.statusCode, 200)
  return Buffer.concat(await response.toArray()).toString()
}

async function create(name, configs = {}) {
  const [{ error }] = await (await kafka.admin()).createTopics([{ name, partitions: 1, configs }])
  assert.equal(error, null)
}

/** Sends hundreds of records of 1 KB, with ten different keys. */
async function send(topic, hundreds, options = {}) {
  const producer = await kafka.producer(options)
  const records = Array.from({ length: 100 }, (_, index) => ({ key: `k${index % 10}`, value: 'x'.repeat(1000) }))
  for (let sent = 0; sent < hundreds; sent++) await producer.sendBatch(topic, records)
  await producer.close()
}

async function count(topic) {
  const reader = await kafka.reader({ assignments: [{ topic, partition: 0, from: 'beginning', until: 'end' }] })
  let records = 0
  for await (const _ of reader.records()) records++
  return records
}

async function until(what, holds) {
  const endMs = Date.now() + WAIT_MS_MAX
  while (!(await holds())) {
    assert.ok(Date.now() < endMs, `Timed out waiting until ${what}`)
    await sleep(300)
  }
}

const STEPS = {
  async codecs() {
    await create('codecs')
    for (const compression of ['none', 'gzip', 'zstd', 'lz4', 'snappy']) await send('codecs', 2, { compression })
    assert.equal(await count('codecs'), 1000)
  },
  'native-modules'() {
    const require = createRequire(OTTLA)
    assert.equal(require('@node-rs/crc32').crc32c('123456789'), 0xe3069283)
    for (const { compressSync, uncompressSync } of [require('lz4-napi'), require('snappy')])
      assert.equal(String(uncompressSync(compressSync(Buffer.from('hello')))), 'hello')
  },
  async commands() {
    await command(['topic', 'create', 'greetings'])
    await command(['produce', 'greetings'], 'hello, Köln\r\n')
    assert.equal(await command(['consume', 'greetings']), 'hello, Köln\n')
  },
  async console() {
    assert.match(await page('/'), /<html/i)
    assert.notEqual(await page('/assets/main.mjs'), '')
  },
  async 'schema-and-queue'() {
    const value = (await kafka.registry()).avro({ type: 'record', name: 'Job', fields: [{ name: 'n', type: 'int' }] })
    const queue = kafka.queue('jobs', { value })
    let sum = 0
    void queue.work((job) => {
      sum += job.value.n
    })
    await Promise.all([queue.add({ n: 1 }), queue.add({ n: 2 }, { delayMs: 500 })])
    await until('both jobs have run', () => sum === 3)
  },
  async lock() {
    const second = spawn(process.execPath, [...START, '--data', data])
    let log = ''
    second.stderr.on('data', (part) => (log += part))
    second.stdout.once('data', () => second.stdin.end())
    assert.notEqual((await once(second, 'close'))[0], 0, 'A second broker has started on the same directory')
    assert.match(log, /in use|lock/i)
  },
  async kill() {
    await create('killed')
    await send('killed', 30)
    await kill()
    await start('--data', data)
    assert.equal(await count('killed'), 3000)
  },
  async retention() {
    await create('short', { ...SMALL_SEGMENTS, 'retention.bytes': '1048576', 'file.delete.delay.ms': '200' })
    await send('short', 50)
    const segments = () => readdirSync(join(data, 'short-0')).filter((name) => /\.(log|deleted)$/.test(name))
    await until('the old segments are removed', () => segments().length <= 3)
  },
  async compaction() {
    await create('latest', { ...SMALL_SEGMENTS, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' })
    for (const round of [1, 2]) {
      await send('latest', 40)
      await until(`compaction ${round} has run`, async () => (await count('latest')) < 1500)
    }
  },
  async 'delete-and-recreate'() {
    for (const hundreds of [3, 2, 1]) {
      await create('again')
      await send('again', hundreds)
      assert.equal(await count('again'), hundreds * 100)
      assert.equal((await (await kafka.admin()).deleteTopics(['again']))[0].error, null)
    }
    await until('the directories are removed', () => !readdirSync(data).some((name) => name.startsWith('again-0')))
  },
  async restart() {
    await create('kept')
    await send('kept', 5)
    await stop()
    await start('--data', data)
    assert.equal(await count('kept'), 500)
  },
}

/** These steps start their own brokers. */
const SEPARATE_STEPS = {
  async 'three-brokers'() {
    for (const round of [1, 2]) {
      await start('--data', join(home, 'three'), '--brokers', '3')
      if (round === 1) await create('copied')
      await send('copied', 5)
      assert.equal(await count('copied'), round * 500)
      await stop()
    }
  },
  async embedded() {
    const embedded = await Broker.start({ dataDirectory: join(home, 'embedded'), port: 0 })
    kafka = new Kafka({ brokers: embedded.bootstrap })
    await send('t', 1)
    await kafka.close()
    await embedded[Symbol.asyncDispose]()
    // On Windows this fails if a file is still open.
    rmSync(join(home, 'embedded'), { recursive: true })
  },
  async 'test-cluster'() {
    const cluster = await TestCluster.start({ brokers: 3, topics: [{ name: 't' }] })
    kafka = new Kafka({ brokers: cluster.bootstrap })
    cluster.dropResponses('Produce')
    await send('t', 1)
    await cluster.stopBroker(1)
    await send('t', 1)
    assert.equal((await cluster.records('t')).length, 200)
    await kafka.close()
    await cluster.close()
  },
}

async function runStep(name, step) {
  const timeout = sleep(STEP_MS_MAX, null, { ref: false }).then(() => assert.fail('Timed out'))
  try {
    await Promise.race([step(), timeout])
    assert.deepEqual(errors, [])
    console.log(`ok    ${name}`)
  } catch (error) {
    console.log(`FAIL  ${name}: ${error.message}${error.cause === undefined ? '' : ` (${error.cause.message})`}`)
    process.exitCode = 1
  }
  errors.length = 0
}

const wanted = process.argv.slice(2)
for (const name of wanted) assert.ok(name in STEPS || name in SEPARATE_STEPS, `Unknown step "${name}"`)
const chosen = (steps) => Object.entries(steps).filter(([name]) => wanted.length === 0 || wanted.includes(name))
console.log(process.platform, process.arch, process.version)
await runStep('start', () => start('--data', data))
for (const [name, step] of [...chosen(STEPS), ['stop', stop], ...chosen(SEPARATE_STEPS)]) await runStep(name, step)
broker.child.kill('SIGKILL')
await broker.ended
rmSync(home, { recursive: true, force: true, maxRetries: 5 })
process.exit()
