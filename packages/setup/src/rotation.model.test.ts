/**
 * An operator rotates in any order, with killed commands, stale files, hosts that go down, and a lost directory. Only a
 * host that the operator has left out may be locked out, and only until it gets its newest file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { fileText } from './host-file.ts'
import { exportHost, recoverDirectory } from './recovery.ts'
import type { Step } from './rotation.ts'
import { COMPANY, OTHER_COMPANY } from './testing/company.ts'
import { type FakeSite, NAMES, siteWith, trusts } from './testing/fake-hosts.ts'
import { credentialsOf, lockouts, rotate, rotationOf } from './testing/fake-rotation.ts'

const POSTGRES = { postgres: 'postgres://me@db/app' }
const KINDS = [{}, POSTGRES, COMPANY, { ...COMPANY, ...POSTGRES }]
const REFUSALS = /^Killed|^Not all hosts|^The next step|already has revision|no quorum without this host/

class Model {
  down: string | null = null
  /** The hosts that a step has not waited for. */
  readonly skipped = new Set<string>()
  /** The CAs that the application has been given. */
  application: string
  readonly #site: FakeSite
  readonly #walk: Walk
  readonly #options: { certificates?: string }

  constructor(site: FakeSite, walk: Walk) {
    this.#site = site
    this.#walk = walk
    this.#options = site.fileOf('kafka1').cluster.hasCompanyCa ? { certificates: OTHER_COMPANY.certificates } : {}
    this.application = site.operator.read('/prod/ca.pem')!
  }

  get due(): Step {
    const progress = rotationOf(this.#site).progress()
    return progress === null ? 1 : progress.isDone ? (((progress.step % 4) + 1) as Step) : progress.step
  }

  get isInterrupted(): boolean {
    return rotationOf(this.#site).progress()?.isDone === false
  }

  /** Returns whether the command has run to its end. */
  async attempt(command: () => Promise<unknown>): Promise<boolean> {
    if (this.#walk.oneIn(3, 'killed')) this.#site.changesLeft = this.#walk.random.below(12)
    const error = await command().then(
      () => null,
      (error: Error) => error,
    )
    this.#site.changesLeft = Number.POSITIVE_INFINITY
    if (error !== null) assert.match(error.message, REFUSALS)
    return error === null
  }

  async step(): Promise<void> {
    const step = this.#walk.oneIn(8, 'any step') ? this.#walk.pick([1, 2, 3, 4]) : this.due
    this.#walk.note(`${step}`)
    const without = this.down !== null && this.#walk.oneIn(2, 'without') ? [this.down] : []
    for (const name of without) this.skipped.add(name)
    if (step === 2 && this.due === 2) this.application = this.#site.operator.read('/prod/ca.pem')!
    await this.attempt(() => rotationOf(this.#site).take(step, { ...this.#options, without }))
  }

  async install(name: string, file = `/prod/${name}.host`): Promise<void> {
    if (name === this.down || this.#site.operator.read(file) === null) return
    const allowsDegraded = this.#walk.oneIn(2, 'degraded')
    await this.attempt(() => this.#site.install(name, { file, allowsDegraded }))
  }

  async power(name: string, action: 'start' | 'stop'): Promise<void> {
    const host = this.#site.host(name)
    if (host.services.etcd.isEnabled)
      await host.run(
        'systemctl',
        [action, '--no-block', 'etcd'].filter((word) => action === 'start' || word !== '--no-block'),
      )
    await host.run('systemctl', [action, 'ottla'])
    this.down = action === 'stop' ? name : null
  }

  /** A host that was left out gets its newest file when it is back. */
  async repair(): Promise<void> {
    const name = this.down!
    await this.power(name, 'start')
    if (!this.skipped.delete(name)) return
    if (this.isInterrupted) await rotationOf(this.#site).take(this.due, this.#options)
    assert.equal((await this.#site.install(name))!.error, null)
    if (lockouts(this.#site, NAMES).length > 0) assert.fail(`${name} is still locked out`)
  }

  /** The password of admin is on the hosts only after one has installed it. */
  async loseDirectory(): Promise<boolean> {
    const site = this.#site
    const exported = await Array.fromAsync(NAMES, (name) => exportHost(site.host(name), site.targetOf(name).askBroker))
    const hasPassword = exported.some(({ cluster }) => cluster.passwords.admin === site.users.get('admin'))
    if (this.down !== null || !hasPassword) return false
    for (const path of site.operator.files.keys()) if (path.startsWith('/prod/')) site.operator.files.delete(path)
    for (const file of exported) site.operator.files.set(`/prod/${file.host.name}.host`, fileText(file))
    recoverDirectory(site.operator, '/prod')
    return true
  }

  check(): void {
    const names = NAMES.filter((name) => name !== this.down || !this.skipped.has(name))
    const isChanging = this.isInterrupted && this.due === 3
    const found = lockouts(this.#site, names).filter((what) => !(isChanging && what === 'the password of admin'))
    assert.deepEqual(found, [])
    for (const name of names) assert.ok(trusts(this.application, credentialsOf(this.#site.host(name)).chain))
  }

  async complete(): Promise<void> {
    const site = this.#site
    if (this.down !== null) await this.repair()
    if (this.isInterrupted) await rotationOf(site).take(this.due, this.#options)
    for (const name of NAMES) await site.install(name)
    await site.restart()
    await rotate(site, ([1, 2, 3, 4] as const).slice(this.due - 1), this.#options)
  }
}

test('a rotation locks nobody out, can always be completed, and then the first files open nothing', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 200 : 8 }, async (walk) => {
    const site = await siteWith(NAMES, KINDS[walk.seed % KINDS.length])
    for (const entry of Object.entries(OTHER_COMPANY.files)) site.operator.files.set(...entry)
    const first = site.fileOf('kafka1')
    const model = new Model(site, walk)
    const up = () => walk.pick(NAMES.filter((name) => name !== model.down))
    const stale = (name: string) =>
      `/prod/replaced/${walk.pick(site.operator.list('/prod/replaced').concat('0'))}/${name}.host`
    const steps = {
      step: [6, () => model.step()],
      install: [12, () => model.install(up())],
      'install an earlier file': () => ((name) => model.install(name, stale(name)))(up()),
      restart: [4, () => site.restart([up()])],
      'a host goes down': () => model.down === null && model.power(up(), 'stop'),
      'it is back': () => model.down !== null && model.repair(),
      'change a setting': () => site.prod.update({ set: [['num.partitions', `${1 + walk.random.below(9)}`]] }),
      'lose the directory': () => walk.oneIn(3, 'really') && model.loseDirectory(),
    } as const
    await walk.take(100, steps, () => model.check())
    await model.complete()
    assert.deepEqual(lockouts(site, NAMES), [])
    assert.deepEqual([...site.users.keys()].toSorted(), ['admin', site.fileOf('kafka1').cluster.brokerUser])
    assert.deepEqual(
      new Set(site.users.values()).intersection(new Set(Object.values(first.cluster.passwords))),
      new Set(),
    )
    for (const host of site.hosts.values()) {
      assert.ok(!trusts(credentialsOf(host).trusted, first.listener.identity))
      assert.ok(!trusts(host.etcdCa, (first.etcd ?? first.listener).identity))
    }
  })
})
