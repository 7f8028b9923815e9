/**
 * Rehearses a release: `npm run interop -- rehearsal`, after `npm run release` and `.ci/build-image`. It runs
 * `.ci/publish` against an npm registry and an image registry on 127.0.0.1, through two failures, and then uses what
 * they serve.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { VERSION } from '@ottla/base'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { installedPackage } from '../../support/installed-module.ts'
import { reserveAddress } from '../../support/ports.ts'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { Buildah } from '../image/buildah.ts'

const STEP_MS_MAX = 600_000
const ADAPTER_VERSION = JSON.parse(readFileSync(`${REPOSITORY}packages/kafkajs/package.json`, 'utf8')).version
const TAG = VERSION.includes('-') ? 'next' : 'latest'
const SEND = `const producer = new (require('kafkajs').Kafka)({ brokers: [process.env.OTTLA_BOOTSTRAP] }).producer()
  producer.connect()
    .then(() => producer.send({ topic: 'greetings', messages: [{ value: process.argv[2] }] }))
    .then(() => producer.disconnect())`

const verdaccio = await installedPackage('verdaccio', { version: '6.8.0' })
const upstream = `${(await succeed('npm', ['config', 'get', 'registry'])).output}`.trim()
const npmAddress = await reserveAddress()
const imageAddress = await reserveAddress()
const owner = `${imageAddress}/rehearsal`
using work = new TempDirectory('rehearsal')

// From here on, npm knows neither the machine's registry nor its credentials.
for (const name of Object.keys(process.env)) if (/^npm_/i.test(name)) delete process.env[name]
Object.assign(process.env, {
  npm_config_registry: `http://${npmAddress}`,
  npm_config_userconfig: work.write('npmrc', [
    `//${npmAddress}/:_authToken=none`,
    'audit=false',
    'update-notifier=false',
  ]),
  npm_config_globalconfig: work.write('global-npmrc', []),
  npm_config_cache: work.of('cache'),
  npm_config_prefix: work.of('global'),
})

async function shell(script: string): Promise<string> {
  return `${(await succeed('bash', ['-ec', script], { cwd: work.path, timeoutMs: STEP_MS_MAX })).output}`.trim()
}

async function serve(command: readonly string[], address: string, { config }: { config: object }): Promise<Child> {
  const server = new Child([...command, work.write('server.yaml', [JSON.stringify(config)])])
  await server.until(address, () => fetch(`http://${address}`).then(Boolean, () => false))
  return server
}

/** Only the dependencies come from the machine's registry. Verdaccio forwards no publication. */
function startNpmRegistry({ writable }: { writable: string }): Promise<Child> {
  const packages = {
    [writable]: { access: '$all', publish: '$all', unpublish: '$all' },
    'ottla*': { access: '$all' },
    '**': { access: '$all', proxy: 'upstream' },
  }
  const config = { listen: npmAddress, storage: work.of('npm'), uplinks: { upstream: { url: upstream } }, packages }
  return serve([process.execPath, `${verdaccio}/bin/verdaccio`, '--config'], npmAddress, { config })
}

async function publishEmpty(name: string, version: string): Promise<void> {
  mkdirSync(work.of('empty'), { recursive: true })
  work.write('empty/package.json', [JSON.stringify({ name, version })])
  await shell('npm publish ./empty')
}

const publish = () => shell(`"${REPOSITORY}.ci/publish" http://${npmAddress} ${owner}`)
const get = async (url: string) => JSON.parse(await (await fetch(`http://${url}`)).text())
const npmTags = (name: string) => get(`${npmAddress}/-/package/${name}/dist-tags`)

await using _images = await serve(['docker-registry', 'serve'], imageAddress, {
  config: {
    version: '0.1',
    http: { addr: imageAddress },
    storage: { filesystem: { rootdirectory: work.of('images') } },
  },
})
{
  await using _npm = await startNpmRegistry({ writable: '{ottla,ottla-kafkajs}' })
  // This is the owner's first step in RELEASING.md.
  for (const name of ['ottla', 'ottla-kafkajs']) await publishEmpty(name, '0.0.0')
  await publishEmpty('ottla-kafkajs', ADAPTER_VERSION)
  await assert.rejects(publish(), /already published with other content/)
  assert.deepEqual(await get(`${imageAddress}/v2/_catalog`), { repositories: [] })
  assert.deepEqual(await npmTags('ottla'), { latest: '0.0.0' })
  await shell(`npm unpublish ottla-kafkajs@${ADAPTER_VERSION}`)
  console.log('ok    if a version is taken, nothing is published')
}
{
  await using _npm = await startNpmRegistry({ writable: 'ottla-kafkajs' })
  await assert.rejects(publish(), /E40[13]/)
}
await using _npm = await startNpmRegistry({ writable: 'ottla' })
assert.match(await publish(), /ottla-kafkajs@\S+ is already published/)
assert.match(await publish(), /ottla@\S+ is already published/)
assert.deepEqual(await npmTags('ottla'), { latest: '0.0.0', [TAG]: VERSION })
assert.deepEqual(await npmTags('ottla-kafkajs'), { latest: '0.0.0', [TAG]: ADAPTER_VERSION })
assert.deepEqual((await get(`${imageAddress}/v2/rehearsal/ottla/tags/list`)).tags.toSorted(), [VERSION, TAG])
console.log(`ok    a release that failed halfway is completed by the next run, and moves only the tag "${TAG}"`)

{
  await shell(`npm pack ottla@${TAG}; npm install --global ./ottla-*.tgz`)
  await shell(`echo {} > package.json; npm install ottla@${TAG}`)
  assert.equal(await shell('npx ottla --version'), VERSION)
  await using broker = await BrokerProcess.start({ dataDir: work.of('data'), ottla: work.of('global/bin/ottla') })
  process.env['OTTLA_BOOTSTRAP'] = broker.bootstrap
  await shell('npx ottla topic create greetings --partitions 1; echo hello | npx ottla produce greetings')
  work.write('send.cjs', [SEND])
  const adapters = [`npm:ottla-kafkajs@${TAG}`, `file:${REPOSITORY}kafkajs-${ADAPTER_VERSION}.tgz`]
  for (const adapter of adapters) await shell(`npm install "kafkajs@${adapter}"; node send.cjs "${adapter}"`)
  assert.equal(await shell('npx ottla consume greetings'), ['hello', ...adapters].join('\n'))
  console.log('ok    the package and both files of the adapter move a record')
}

const image = `${owner}/ottla:${VERSION}`
const render = `helm template ottla oci://${owner}/charts/ottla --plain-http`
assert.ok((await shell(`${render} --version ${VERSION}`)).includes(`image: "${image}"`))
if (TAG === 'next') await assert.rejects(shell(render), /could not locate a version/i)
console.log('ok    the chart names the published image')
for (const architecture of ['amd64', 'arm64']) {
  console.log(`== the image for ${architecture}`)
  using buildah = new Buildah()
  buildah.test(await buildah.run('pull', '--quiet', '--tls-verify=false', '--arch', architecture, image))
}
