/** The life of a cluster that is set up by hand (docs/operate/manual-setup.md), from the Debian package. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { VERSION } from '@ottla/base'
import { waitUntil } from '../../support/wait-until.ts'
import type { Values } from './load.ts'
import type { Machine } from './machine.ts'
import { block, POLL, type Site } from './site.ts'

const DATA = '/var/lib/ottla'

export async function newCluster(site: Site): Promise<void> {
  await site.onAll((machine) => install(site, machine, { storeUrl: site.storeUrl }))
  await site.untilInSync()
  site.isSecured = true
  await site.operate(block('production', 'ottla user set'))
  await site.operate('ottla setup create prod --hosts kafka1,kafka2,kafka3')
  const overwrite = 'ssh kafka1 ottla setup install - < prod/kafka1.host'
  await assert.rejects(site.operate(overwrite), /Nothing was changed/)
  await site.operate('ottla topic create plain --partitions 6; ottla acl add User:shop --allow write --topic plain')
  await site.step('install over running brokers, and upgrade', () => upgrade(site))
  await site.step('renew the certificates', () => renewCertificates(site))
  const storeUrl = await restore(site, await backUp(site))
  await site.step('replace a disk', async () => {
    const machine = site.machines[0]!
    await machine.run(`systemctl stop ottla; umount ${DATA}`)
    await machine.mountDisk(DATA)
    await machine.run('systemctl start ottla')
  })
  await site.step('purge the package, and install it again', () => purge(site.machines[2]!))
  await site.step('replace a machine', () => replaceMachine(site, storeUrl), { isFailure: true })
}

/** Steps 1 to 4 of the guide. kafka3 keeps its data on its system disk. */
async function install(
  site: Site,
  machine: Machine,
  options: { storeUrl: string; isReplacement?: boolean },
): Promise<void> {
  const { unit } = site.options
  if (machine.name !== 'kafka3') await machine.mountDisk(DATA)
  await machine.run(block('production', '.deb'))
  assert.equal(await pidOf(machine), 0, 'An installation must not start the broker')
  if (unit !== undefined) await machine.write('/etc/systemd/system/ottla.service', readFileSync(unit, 'utf8'))
  await site.prepare(machine, options)
  await site.configure(
    machine,
    block('manual-setup', 'node.id=1'),
    `metadata.store=${options.storeUrl}`,
    'balancer.enable=true',
  )
  await machine.run(block('manual-setup', 'enable --now ottla'))
}

async function pidOf(machine: Machine): Promise<number> {
  return Number(await machine.run('systemctl show --value -p MainPID ottla'))
}

async function upgrade(site: Site): Promise<void> {
  const first = site.machines[0]!
  const pid = await pidOf(first)
  await first.run('dpkg --install ottla_*.deb')
  assert.equal(await pidOf(first), pid, 'An upgrade must restart nothing')
  // Another version has other file names, so after its installation the files of the running broker are gone.
  const script = block('upgrading', '--allow-downgrades')
    .replace('systemctl stop', 'rm -r /usr/lib/ottla/node_modules/ottla/dist && $&')
    .replace('./ottla_VERSION', `--reinstall ./ottla_${VERSION}`)
  assert.equal((await site.operate(script)).split('\n').filter((line) => line.endsWith(` ${VERSION}`)).length, 3)
  await site.untilMetric(`count(ottla_build_info{version="${VERSION}"}) == 3`)
}

async function renewCertificates(site: Site): Promise<void> {
  await site.operate(/^for .*/ms.exec(block('manual-setup', 'openssl req'))![0])
  const ports = { ottla: 9093, ...(site.options.store === 'etcd' && { etcd: 2379 }) }
  await site.onAll(async (machine) => {
    const { name } = machine
    const serial = await site.operate(`openssl x509 -noout -serial -in ${name}.pem`)
    for (const [service, port] of Object.entries(ports)) {
      await machine.write(`/etc/${service}/broker.pem`, site.read(`${name}.pem`))
      const served = `openssl s_client -connect ${name}:${port} -cert ${name}.pem < /dev/null | openssl x509 -noout -serial`
      await waitUntil(
        `the new certificate at ${name}:${port}`,
        async () => (await site.operate(served)) === serial,
        POLL,
      )
    }
  })
}

/**
 * Returns the records that the manual promises to be in the backup: those that were acknowledged before the last broker
 * was stopped.
 */
async function backUp(site: Site): Promise<Values> {
  const earlier = site.expected
  let last = earlier
  await site.step('back up', async (load) => {
    for (const machine of site.machines) {
      await site.untilInSync()
      last = load.acknowledged
      await machine.run('systemctl stop ottla')
      assert.match(await machine.run(block('disk-copies', 'diff -r')), /^[1-9]\d* segments.* 0 damaged/m)
      await machine.run('systemctl start ottla')
    }
  })
  return { plain: [...earlier.plain, ...last.plain], orders: [...earlier.orders, ...last.orders] }
}

/** Returns the URL of the new metadata store. */
async function restore(site: Site, promised: Values): Promise<string> {
  const isEtcd = site.options.store === 'etcd'
  const storeUrl = isEtcd ? site.storeUrl.replace('/ottla?', '/restored?') : `${site.storeUrl}&schema=restored`
  if (!isEtcd)
    await site.operate(
      block('postgresql', 'CREATE ROLE').replace(/CREATE ROLE.*SCHEMA ottla/s, 'CREATE SCHEMA restored'),
    )
  await site.onAll((machine) => machine.run('systemctl stop ottla'))
  await site.onAll(async (machine) => {
    await machine.run(block('disk-copies', 'ottla.old'))
    await site.configure(machine, `metadata.store=${storeUrl}`)
    await machine.run('systemctl start ottla')
  })
  await site.untilMetric('sum(ottla_cluster_on_hold) == 3 and on () ALERTS{alertname="OttlaClusterOnHold"}')
  for (const command of ['cluster recover', '" --execute'])
    await site.machines[0]!.run(`METADATA_STORE='${storeUrl}'\n${block('recover-metadata', command)}`)
  await site.untilInSync()
  await site.untilMetric('ottla_balancer_blocked == 0')
  const stored = await site.stored()
  for (const topic of ['plain', 'orders'] as const) {
    const found = new Set(stored[topic])
    assert.deepEqual([...new Set(promised[topic]).difference(found)], [], `The restore has lost records of ${topic}`)
    assert.equal(found.intersection(new Set(site.expected[topic])).size, stored[topic].length)
  }
  const countOf = ({ plain, orders }: Values): number => plain.length + orders.length
  console.log(
    `  restore: ${countOf(stored)} of ${countOf(site.expected)} records, with all ${countOf(promised)} from before the last stop`,
  )
  site.expected = stored
  return storeUrl
}

async function purge(machine: Machine): Promise<void> {
  const kept = `cat /etc/ottla/* ${DATA}-identity/cluster.id; ls ${DATA}/orders-*/*.log`
  const before = await machine.run(kept)
  await machine.run('apt-get purge --yes ottla; test ! -e /usr/lib/ottla')
  assert.equal(await pidOf(machine), 0, 'A removal must stop the broker')
  await machine.run(block('production', '.deb'))
  assert.equal(await machine.run(kept), before)
  await machine.run(block('manual-setup', 'enable --now ottla'))
}

async function replaceMachine(site: Site, storeUrl: string): Promise<void> {
  const survivor = site.machines[0]!
  await site.machines[1]![Symbol.asyncDispose]()
  await site.untilMetric('ottla_problem{kind="brokers-missing"}')
  if (site.options.store === 'etcd') {
    await site.untilMetric('ottla_problem{subject="etcd member kafka2:2379"}')
    assert.match(await site.operate('ottla broker can-stop 2 2>&1'), /Warning: The etcd member kafka2:2379/)
    const access = block('manual-setup', 'endpoint health').replace('https://kafka2:2379,', '')
    const [id] = /^\w+(?=, started, kafka2)/m.exec(await survivor.run(`${access}etcdctl member list`))!
    await survivor.run(access + block('manual-setup', 'member remove').replace('remove ID', `remove ${id}`))
  }
  site.machines[1] = await site.boot('kafka2')
  const machine = site.machines[1]
  const isEtcd = site.options.store === 'etcd'
  const check = block('manual-setup', '/in-sync')
  await install(site, machine, { storeUrl, isReplacement: true })
  await site.untilInSync()
  if (!isEtcd) return void (await machine.run(check.split(' &&')[0]!))
  await assert.rejects(machine.run(check), /unhealthy cluster/)
  await machine.run(block('manual-setup', 'ottla.failed'))
  await machine.run(check)
}
