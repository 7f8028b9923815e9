/**
 * A plaintext cluster of the last release, installed with npm and still under the unit of 0.7.0, becomes the cluster
 * of the production guide.
 */
import assert from 'node:assert/strict'
import { VERSION } from '@ottla/base'
import type { Machine } from './machine.ts'
import { block, type Site } from './site.ts'

const SECURING = 'listeners'
const COPY_UNIT = 'cp "$(npm root --global)/ottla/deploy/ottla.service" /etc/systemd/system/'
const PLAINTEXT = [
  'node.id=1',
  'min.insync.replicas=2',
  'listeners=PLAINTEXT://:9092',
  'advertised.listeners=PLAINTEXT://kafka1:9092',
]

export async function oldCluster(site: Site): Promise<void> {
  await site.onAll((machine) => install(site, machine))
  await site.untilInSync()
  await site.operate('ottla topic create orders plain --partitions 6')
  const change = (version: string) => block('upgrading', 'npm install').replace('VERSION', version)
  const upgraded = `ottla_build_info{version="${VERSION}"}`
  await site.step('upgrade until a broker stays down, and roll back', async () => {
    // The command ends before it starts the second broker.
    const failing = change(VERSION).replace('&& systemctl start', '&& mkdir /mnt/upgraded $&')
    await assert.rejects(site.operate(failing), /The command failed for broker/)
    await site.machines[0]!.run('rmdir /mnt/upgraded')
    await site.untilMetric(`count(${upgraded}) == 1`)
    await site.operate(change('previous'))
    await site.untilMetric(`absent(${upgraded})`)
  })
  await site.step('upgrade', async () => {
    await site.operate(change(VERSION))
    await site.untilMetric(`count(${upgraded}) == 3`)
  })
  await site.step('change to the new unit, and to the Debian package', () => changeUnits(site))
  await secure(site)
}

async function install(site: Site, machine: Machine): Promise<void> {
  await site.prepare(machine)
  await site.configure(machine, ...PLAINTEXT, `metadata.store=${site.storeUrl}`)
  await machine.run(`ln -sf /mnt/node /usr/local/bin/node
    npm install --global ./ottla-previous.tgz
    cp /mnt/deploy/ottla.service /etc/systemd/system/
    systemctl enable --now ottla`)
}

/**
 * kafka3 is backed up and restored under the old unit, and then only gets a copy of the new one, without a user.
 * Replication would hide an empty disk, so each gets a marker.
 */
async function changeUnits(site: Site): Promise<void> {
  const procedures = [
    [block('older-releases', 'useradd')],
    [block('older-releases', 'npm uninstall')],
    [
      'systemctl stop ottla',
      block('disk-copies', 'diff -r'),
      block('disk-copies', 'ottla.old'),
      `${COPY_UNIT}; systemctl daemon-reload; systemctl start ottla`,
    ],
  ]
  for (const [i, machine] of site.machines.entries()) {
    await machine.run('test -L /var/lib/ottla; touch /var/lib/ottla{,-identity}/marker')
    for (const script of procedures[i]!) await machine.run(script)
    await site.untilInSync()
    await machine.run('rm /var/lib/ottla{,-identity}/marker')
  }
}

async function secure(site: Site): Promise<void> {
  const restartWith = async (...settings: string[]): Promise<void> => {
    await site.onAll((machine) => site.configure(machine, ...settings))
    await site.operate(block(SECURING, 'cluster restart'))
  }
  const guide = block('manual-setup', 'node.id=1')
  await site.step('add a listener with TLS and SASL', () =>
    restartWith(...guide.match(/^(ssl|sasl|listener\.name)\..*/gm)!, block(SECURING, 'listeners=')),
  )
  await site.step('move the brokers to it', () => restartWith(block(SECURING, 'inter.broker')))
  site.isSecured = true
  await site.operate('ottla user set shop < password.txt')
  await site.step('close the plaintext listener, and enable ACLs', () =>
    restartWith(guide, `metadata.store=${site.storeUrl}`, 'super.users=User:admin;User:shop'),
  )
}
