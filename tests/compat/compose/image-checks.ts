/**
 * Checks what only a container engine can show of the image: signals, limits, volumes, and the Compose files in
 * deploy/.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { REPOSITORY } from '../../support/processes.ts'
import { type Engine, Project } from './project.ts'

export const IMAGE_CHECKS: Readonly<Record<string, (engine: Engine) => Promise<void>>> = {
  'one-broker.yaml': (engine) => ownFile(engine, 'one-broker'),
  'three-brokers.yaml': (engine) => ownFile(engine, 'three-brokers'),

  async 'an early SIGTERM'(engine) {
    for (const service of [{}, { entrypoint: '/etc/kafka/docker/run' }, { init: true }]) {
      await using project = alone(engine, service)
      await project.output('up', '--detach')
      await project.output('stop', '--timeout', '60')
      assert.match(await project.output('ps', '--all', '--format', '{{.ExitCode}}'), /^(0|143)\n$/)
    }
  },

  async 'a CPU limit, and a clean shutdown'(engine) {
    await using project = alone(engine, { cpus: 1, user: '0', environment: { OTTLA_BROKERS: 'auto' } })
    await project.start()
    assert.match(await project.logs(), /ready kafka:\/\/localhost:9092$/m)
    await project.exec('test ! -e /root/.npm && test ! -e /package')
    await project.output('stop', '--timeout', '60')
    assert.equal(await project.output('ps', '--all', '--format', '{{.ExitCode}}'), '0\n')
  },

  async "data in the image's own volume"(engine) {
    await using project = alone(engine, {})
    await project.start()
    await project.exec('echo kept | ottla produce orders')
    const bitnami = { volumes: ['/bitnami/kafka'], environment: { KAFKA_CFG_NODE_ID: 0 } }
    Object.assign(project.file.services['kafka']!, bitnami)
    await project.start()
    assert.equal(await project.exec('ottla consume orders'), 'kept\n')
    assert.match(await project.logs(), /\/bitnami\/kafka\/data is not used/)
  },

  async 'an unknown security variable'(engine) {
    await using project = alone(engine, { environment: { 'KAFKA_CFG_SASL_SCRAM-USERS': 'shop' } })
    assert.deepEqual(await project.up(), { kafka: 2 })
    assert.match(await project.logs(), /KAFKA_CFG_SASL_SCRAM-USERS looks like a security setting/)
  },
}

function alone(engine: Engine, service: object): Project {
  return new Project(engine, { services: { kafka: { image: engine.env.IMAGE, ...service } } })
}

/** Runs the file with the given image, and without publishing ports on the host. */
async function ownFile(engine: Engine, name: string): Promise<void> {
  const file = parse(readFileSync(`${REPOSITORY}deploy/compose/${name}.yaml`, 'utf8'), { merge: true })
  const brokers = Object.keys(file.services).filter((service) => service.startsWith('kafka'))
  for (const broker of brokers)
    Object.assign(file.services[broker], { image: engine.env.IMAGE, build: undefined, ports: undefined })
  await using project = new Project(engine, file)
  await project.start()
  await project.exec('echo a | ottla produce orders; ottla consume orders --group shop --count 1', brokers[0])
  for (const broker of brokers) assert.match(await project.exec('ottla group list', broker), /shop/)
}
