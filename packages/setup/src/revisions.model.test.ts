/** Changes of the directory, hand edits, old files and kills, in any order. README.md has the invariants. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { pendingRestarts } from './host-record.ts'
import { BROKER_SETTINGS, settingsIn } from './system-files.ts'
import { NAMES, siteWith } from './testing/fake-hosts.ts'
import { asOfFirstRelease } from './testing/first-release.ts'

const KEYS = ['num.partitions', 'log.retention.hours']
const HOSTS = NAMES.slice(0, 2)
type Values = Record<string, string | undefined>

for (let seed = 0; seed < 6; seed++) {
  test(`no hand edit or later revision is lost, with seed ${seed}`, async () => {
    const random = seededRandom(`${seed}`)
    const pick = <Item>(items: readonly Item[]): Item => items[random.bytes(1)[0]! % items.length]!
    const site = await siteWith(NAMES, { set: [[KEYS[0]!, '1']] })
    if (seed % 2 === 0) asOfFirstRelease(site)
    const revisions: Values[] = []
    const keep = (values: Values): void => {
      for (const name of HOSTS)
        site.operator.files.set(`/${revisions.length}/${name}`, site.operator.read(`/prod/${name}.host`)!)
      revisions.push(values)
    }
    keep({ [KEYS[0]!]: '1' })
    const installed = new Map(HOSTS.map((name) => [name, 0]))
    const valuesOf = (text: string): Values => Object.fromEntries(KEYS.map((key) => [key, settingsIn(text).get(key)]))
    let value = 1
    for (let step = 0; step < 40; step++) {
      const [name, key] = [pick(HOSTS), pick(KEYS)]
      const host = site.host(name)
      const text = host.read(BROKER_SETTINGS)!
      const action = pick(['set', 'unset', 'edit', 'install', 'install', 'install', 'restart'])
      if (action === 'edit') host.files.set(BROKER_SETTINGS, `${text}${key}=${++value}\n`)
      else if (action === 'restart') {
        await site.restart([name])
        assert.deepEqual(await pendingRestarts(host), [])
      } else if (action !== 'install') {
        const next = action === 'unset' && revisions.at(-1)![key] !== undefined ? undefined : `${++value}`
        await site.prod.update(next === undefined ? { unset: [key] } : { set: [[key, next]] })
        keep({ ...revisions.at(-1), [key]: next })
      } else {
        const revision = pick([revisions.length - 1, revisions.length - 1, pick([...revisions.keys()])])
        const how = { file: `/${revision}/${name}`, isForced: pick([true, false, false]) }
        const [base, present, offered] = [revisions[installed.get(name)!]!, valuesOf(text), revisions[revision]!]
        const changed = KEYS.filter((key) => offered[key] !== base[key] && offered[key] !== present[key])
        const isLoss = changed.some((key) => present[key] !== base[key])
        if (!how.isForced && (isLoss || revision < installed.get(name)!)) {
          const before = host.state
          await assert.rejects(site.install(name, how), /hand edit|already has revision/)
          assert.deepEqual(host.state, before)
          continue
        }
        site.nowMs++
        site.changesLeft = pick([0, 1, 2, 3])
        await site.install(name, how).catch((error) => assert.match(error.message, /Killed/))
        site.changesLeft = Number.POSITIVE_INFINITY
        await site.install(name, how)
        installed.set(name, revision)
        const wanted = { ...present, ...Object.fromEntries(changed.map((key) => [key, offered[key]])) }
        assert.deepEqual(valuesOf(host.read(BROKER_SETTINGS)!), wanted, `step ${step}`)
        if (isLoss) assert.equal(host.read(`${BROKER_SETTINGS}.replaced-${site.nowMs}`), text)
        if (changed.length > 0) assert.deepEqual(await pendingRestarts(host), ['ottla'])
      }
    }
  })
}
