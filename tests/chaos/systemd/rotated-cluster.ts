/** The later life of a cluster that the last release has set up, from the commands of docs/operate/rotation.md. */
import assert from 'node:assert/strict'
import { VERSION } from '@ottla/base'
import type { Machine } from './machine.ts'
import { addHost, createUser, installOn, killAt, replaceWithEmpty, stopAnother } from './setup-cluster.ts'
import { block, type Site } from './site.ts'

const RESTART = /^ottla cluster restart.*/m.exec(block('rotation', '--step 3'))![0]
const SERVICES = 'etcd ottla'

export async function rotatedCluster(site: Site): Promise<void> {
  await setUpWithLastRelease(site)
  await site.step('upgrade', () => site.operate(block('upgrading', '--allow-downgrades').replace('VERSION', VERSION)))
  await site.step('change two settings', async () => {
    await site.operate('ottla setup update prod --set audit.enable=true --set brokers.per.host=2')
    for (const { name } of site.machines) await site.operate(installOn(name))
    await site.operate(RESTART)
  })
  await site.operate('cp -a prod old')
  // Each step starts its applications with the present prod/ca.pem.
  await site.step('trust a new CA', () => rotate(site, 1))
  await site.step('rotate the certificates and passwords', async () => {
    await rotate(site, 2)
    if (site.options.store === 'postgres')
      await site.operate(`openssl rand -hex 24 > db-password\n${block('rotation', 'ALTER ROLE')}`)
    await rotate(site, 3)
    assert.doesNotMatch(await rotate(site, 4), /PostgreSQL/)
  })
  await site.step('add a host', () => addHost(site))
  const replace = async (): Promise<void> => {
    await replaceWithEmpty(site)
    await site.operate(block('production', '--replace'))
  }
  await site.step('replace a machine', replace, { isFailure: true })
  await site.step('stop another machine', (load) => stopAnother(site, () => load.flows()), { isFailure: true })
  const shared = "grep -v -e '^#' -e ^node.id= -e ^advertised.listeners= /etc/ottla/server.properties | sort"
  const settings = new Set(await site.onAll((machine) => machine.run(shared)))
  assert.equal(settings.size, 1, [...settings].join('\n'))
  await assertRefused(site)
}

/** The directory and the password of admin are lost, each command is interrupted, and hosts are down. */
export async function recoveredCluster(site: Site): Promise<void> {
  await setUpWithLastRelease(site)
  await site.operate('cp -a prod old; echo forgotten | ottla user set admin; rm -r prod')
  for (const machine of site.machines) {
    await machine.run('systemctl stop ottla && apt-get install --yes ./ottla_*.deb && systemctl start ottla')
    await site.untilInSync()
  }
  await site.operate(block('rotation', 'setup export'))
  await site.operate('cp -a prod trial; ottla setup rotate trial --step 1')
  await refused(site, 'ottla setup rotate trial --step 2', /reject the password of admin/)
  await site.step('recover the directory, and the password', () => site.operate(block('rotation', 'user=rescue')))
  const [first, second, third] = site.machines as [Machine, Machine, Machine]
  await site.step('trust a new CA, without kafka3', async () => {
    await third.run(`systemctl stop ${SERVICES}`)
    await interrupt(site, '--step 1')
    await refused(site, installOn('kafka1'), /kafka3 is not healthy/)
    await killAt(site, first, { action: 'restart --no-block etcd', command: degraded(first) })
    await refused(site, 'ottla setup rotate prod --step 2 --without kafka3', /kafka1 does not trust the new CA/)
    for (const machine of [first, second]) await site.operate(degraded(machine))
    await refused(site, 'ottla setup rotate prod --step 2', /kafka3 has a broker that does not answer/)
    await third.run(`systemctl start ${SERVICES}`)
  })
  await site.step('switch the certificates, without kafka3', async () => {
    await third.run(`systemctl stop ${SERVICES}`)
    await interrupt(site, '--step 2 --without kafka3')
    for (const { name } of [first, second]) await site.operate(installOn(name))
    await third.run('systemctl start --no-block etcd ottla')
    await site.operate(block('rotation', 'ssh kafka3'))
  })
  await site.step('add a host', async () => {
    const machine = await site.boot('kafka4')
    await machine.run('apt-get install --yes ./ottla_*.deb')
    await site.operate(`ottla setup create prod --add-hosts kafka4; ${installOn('kafka4')}`)
    site.machines.push(machine)
  })
  await site.step('revoke the old CA and passwords, without kafka4', async () => {
    const fourth = site.machines[3]!
    await fourth.run('systemctl stop ottla')
    await interrupt(site, '--step 3 --without kafka4')
    await killAt(site, second, { action: 'restart --no-block etcd', command: installOn('kafka2') })
    for (const { name } of [first, second, third]) await site.operate(installOn(name))
    await refused(site, 'ottla setup rotate prod --step 4 --without kafka4', /kafka1 still logs in as broker\b/)
    await site.operate(RESTART)
    await interrupt(site, '--step 4 --without kafka4')
    await fourth.run('systemctl start ottla')
    await site.operate(block('rotation', 'ssh kafka3').replaceAll('kafka3', 'kafka4'))
  })
  await assertRefused(site)
}

/** The operator's own machine has only this release, so the directory is created on a host. */
async function setUpWithLastRelease(site: Site): Promise<void> {
  await site.onAll((machine) => machine.run('apt-get install --yes /mnt/previous/ottla_*.deb'))
  const isEtcd = site.options.store === 'etcd'
  if (!isEtcd) await site.operate('tar c db-ca.pem db-password | ssh kafka1 tar x')
  await site.machines[0]!.run(block('production', isEtcd ? 'create prod --hosts' : '--postgres'))
  await site.operate('ssh kafka1 tar c prod | tar x; ssh kafka1 rm -r prod')
  for (const { name } of site.machines) await site.operate(installOn(name))
  site.useSetup('prod')
  await site.untilInSync()
  await createUser(site)
}

async function rotate(site: Site, step: number): Promise<string> {
  const output = await site.operate(`exec 2>&1\n${block('rotation', `--step ${step}`)}`)
  assert.doesNotMatch(output, /^ottla: /m)
  console.log(output.trimEnd().replaceAll(/^/gm, '    '))
  return output
}

function degraded({ name }: Machine): string {
  return installOn(name, { options: '--allow-degraded' })
}

/** A step fails halfway if it cannot archive the earlier files. */
async function interrupt(site: Site, options: string): Promise<void> {
  const command = `ottla setup rotate prod ${options}`
  await site.operate('mv prod/replaced replaced; touch prod/replaced')
  await refused(site, command, /ENOTDIR/)
  await site.operate('rm prod/replaced; mv replaced prod/')
  assert.match(await site.operate('ottla setup rotate prod'), /was interrupted/)
  await site.operate(command)
}

async function refused(site: Site, command: string, reason: RegExp): Promise<void> {
  const output = await site.operate(`! ${command} 2>&1`)
  assert.match(output, reason)
  console.log(`    ${reason.exec(output)![0]}`)
}

/** Each attempt trusts the new CA, so that only its credentials are old. The same attempt succeeds with the new ones. */
async function assertRefused(site: Site): Promise<void> {
  const succeeds = (script: string) => site.operate(script).then(Boolean, () => false)
  for (const directory of ['prod', 'old']) {
    const { cluster, listener } = JSON.parse(site.read(`${directory}/kafka1.host`))
    const logins = [`admin:${cluster.passwords.admin}`, `${cluster.brokerUser ?? 'broker'}:${cluster.passwords.broker}`]
    // The peer port accepts a certificate only from its own host.
    await site.machines[0]!.write('/root/identity.pem', listener.identity)
    const attempts = ['kafka1', 'kafka2', 'kafka3'].flatMap((host) => [
      ...logins.map((login) => {
        const [user, password] = login.split(':')
        const sasl = `-X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=${user} -X sasl.password=${password}`
        return `kcat -L -m 3 -b ${host}:9093 -X security.protocol=SASL_SSL -X ssl.ca.location=prod/ca.pem ${sasl}`
      }),
      ...(site.options.store === 'etcd' ? [2379, 2380] : []).map(
        (port) =>
          `ssh kafka1 curl -fsS --http1.1 --cacert /etc/ottla/ca.pem --cert identity.pem https://${host}:${port}/version`,
      ),
    ])
    const password = cluster.postgres?.files['password-file'].trim()
    if (password !== undefined)
      attempts.push(`PGPASSWORD=${password} psql -h db.example.com -U ottla app -c 'SELECT 1'`)
    const outcomes = await Promise.all(attempts.map(succeeds))
    assert.deepEqual(
      attempts.filter((_, index) => outcomes[index] !== (directory === 'prod')),
      [],
    )
    console.log(
      `  ${attempts.length} logins with the files of ${directory} ${directory === 'prod' ? 'succeed' : 'are refused'}`,
    )
  }
  await refused(site, installOn('kafka1', { file: 'old/kafka1.host' }), /already has revision \d+/)
}
