/** The later changes of a cluster that `ottla setup` has built, from the commands of their pages, on cloud machines. */
import assert from 'node:assert/strict'
import type { Machine } from './machine.ts'
import { createUser, installOn, prepare, slip, stopAnother, untilFailedOver } from './setup-cluster.ts'
import { block, type Site } from './site.ts'

/** The lines that install all files and restart the brokers. */
const ROLL_OUT = block('change-hosts', '--set audit.enable').split('\n').slice(1).join('\n')
const SETTINGS = '/etc/ottla/server.properties'

export async function changedCluster(site: Site): Promise<void> {
  await site.onAll((machine) => prepare(site, machine))
  await site.operate(block('production', 'create prod --hosts'))
  await installWithObstacles(site)
  site.useSetup('prod')
  await createUser(site)
  await site.step('change two settings, and add outside addresses', () => changeSettings(site))
  await site.step('change the passwords by hand, and import them', () => importEdits(site))
  await site.step('run two brokers on each host', () => site.operate(block('hosts', '=4').replace('=4', '=2')))
  await site.step('replace a machine at a new address', () => move(site, 'kafka2', 'kafka4'), { isFailure: true })
  await site.step('stop another machine', (load) => stopAnother(site, () => load.flows()), { isFailure: true })
  await site.step('move that host again', () => move(site, 'kafka4', 'kafka2'), { isFailure: true })
}

async function addressOf(site: Site, machine: Machine): Promise<string> {
  return (await site.operate(`getent hosts ${machine.name}`)).split(' ')[0]!
}

async function installWithObstacles(site: Site): Promise<void> {
  const [first, second, third] = site.machines as [Machine, Machine, Machine]
  // For itself, kafka1 has a public address, which is on none of its interfaces.
  const own = await addressOf(site, first)
  await first.run(`iptables -t nat -A OUTPUT -d 198.51.100.1 -j DNAT --to ${own}
    ip route add 198.51.100.1 dev eth0; sed -i 's/^${own} /198.51.100.1 /' /etc/hosts`)
  await slip(site, first, { told: /If NAT leads that address here.*--names kafka1=ADDRESS/ })
  await site.operate(`ottla setup update prod --names kafka1=${own},localhost`)
  const further = (await addressOf(site, third)).replace(/\d+$/, '203')
  await third.run(
    `ip addr add ${further}/24 dev eth0; ip route replace ${further.replace(/\d+$/, '0')}/24 dev eth0 src ${further}`,
  )
  await slip(site, third, { told: new RegExp(`etcd would reject it.*--names kafka3=${further}`) })
  await site.operate(`ottla setup update prod --names kafka3=${further}`)

  await site.onAll((machine) => machine.run('iptables -A INPUT -i eth0 -p tcp --dport 9093 -j DROP'))
  await site.operate(installOn(first.name))
  const output = await site.operate(`! ${installOn(second.name)} 2>&1`)
  console.log(output)
  assert.match(output, /^ottla: .*Check that port 9093 is open/m)
  await slip(site, third, { told: /Check that port 9093 is open/ })
  await site.onAll((machine) => machine.run('iptables -F'))
  assert.equal((await site.operate(block('production', 'for host in'))).match(/ready and in sync/g)!.length, 3)
  await first.run('curl --fail --cacert /etc/ottla/ca.pem https://localhost:9093/live')
}

async function changeSettings(site: Site): Promise<void> {
  const names = await site.onAll((machine) => addressOf(site, machine))
  const outside = block('cloud-machines', '--outside').replaceAll(/k(\d)\.example\.com/g, (_, n) => names[n - 1]!)
  console.log(await site.operate(`${outside}\n${block('change-hosts', '--set audit.enable')}`))
  assert.doesNotMatch(await site.operate(installOn('kafka1')), /restart|Changed/)
  for (const id of [1, 2, 3]) assert.match(await site.operate(`ottla broker describe ${id}`), /audit\.enable +true/)
  assert.match(await site.operate(`ottla cluster -b ${names[0]}:9094`), new RegExp(`${names[2]}\\W+9094`))
  const { admin } = JSON.parse(site.read('prod/cluster.json')).passwords
  for (const address of ['kafka1:9093', `${names[0]}:9094`])
    await site.operate(`curl --fail --cacert prod/ca.pem -u admin:${admin} https://${address}/api/v1/cluster`)
}

async function importEdits(site: Site): Promise<void> {
  await site.operate('echo second | ottla user set broker2')
  await site.onAll((machine) =>
    machine.run(`sed -i 's/username="broker" password="[^"]*"/username="broker2" password="second"/' ${SETTINGS}
      echo audit.access.topics=salaries >> ${SETTINGS}`),
  )
  await site.operate(`${ROLL_OUT}\nottla user remove broker`)
  const machine = await site.boot('kafka4')
  await prepare(site, machine)
  await site.operate('ottla setup create prod --add-hosts kafka4 --outside kafka4=kafka4')
  await slip(site, machine, { told: /reject the brokers' password/ })
  await site.operate(`ssh kafka1 grep jaas ${SETTINGS} | ottla setup update prod --import -`)
  await slip(site, machine, { told: /have audit.access.topics=salaries, but this file has no audit/ })
  console.log(await site.operate(block('change-hosts', '--import')))
  await site.operate('echo third > admin.txt; ottla user set admin < admin.txt')
  await slip(site, machine, { told: /as the user admin/ })
  await site.operate('ottla setup update prod --admin-password-file admin.txt')
  assert.match(
    await site.operate(installOn('kafka4', { options: '--dry-run 2>&1' })),
    /^(?!.*running brokers).*Would start/s,
  )
  await site.operate('ottla setup update prod --remove-hosts kafka4')
  await machine[Symbol.asyncDispose]()
  assert.doesNotMatch(await site.operate(block('production', 'for host in')), /restart|Kept/)
}

async function move(site: Site, from: string, to: string): Promise<void> {
  await site.machines[1]![Symbol.asyncDispose]()
  await untilFailedOver(site, 'kafka2')
  const machine = await site.boot(to)
  site.machines[1] = machine
  await prepare(site, machine)
  await site.operate(`ottla setup update prod --outside ${from}=${await addressOf(site, machine)}`)
  const names: Record<string, string> = { kafka2: from, kafka4: to }
  const output = await site.operate(
    block('cloud-machines', '--replace-host').replaceAll(/kafka[24]/g, (name) => names[name]!),
  )
  console.log(output)
  assert.match(output, /3 of 3 members are healthy\nbrokers 2, 1002: +ready and in sync/)
  assert.doesNotMatch(await site.operate('ottla topic list --under-replicated'), /orders|plain|__/)
}
