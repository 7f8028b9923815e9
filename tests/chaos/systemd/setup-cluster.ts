/** The life of a cluster that `ottla setup` builds, from the commands of the production guide, with an operator's slips. */
import assert from 'node:assert/strict'
import { Kafka } from '@ottla/client/kafka'
import { kafkaObstacle, runKafkaTool } from '../../support/apache-kafka.ts'
import { PYTHON } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { type Machine, SCRIPT_MS_MAX } from './machine.ts'
import { block, POLL, type Site } from './site.ts'

const DATA = '/var/lib/ottla'
/** Prints everything that a refused or repeated command must leave as it is. */
const STATE = `find /etc/ottla /etc/etcd /etc/default/etcd /etc/systemd/system/ottla* -type f -printf '%p %T@ %m %u %g\\n' 2> /dev/null || true
  systemctl show --value -p MainPID -p UnitFileState ottla etcd`
/** Each of these characters needs an escape in one of the clients' formats. */
const ODD_PASSWORD = 'a"b\\c $x é=,;#'
const ETCDCTL = block('manual-setup', 'endpoint health').replace('etcdctl endpoint health', 'etcdctl').trimEnd()

export async function setupCluster(site: Site): Promise<void> {
  await site.onAll((machine) => prepare(site, machine))
  await site.operate(block('production', site.options.store === 'etcd' ? 'create prod --hosts' : '--postgres'))
  await site.operate('ottla setup create other --hosts kafka1,kafka2,kafka3')
  await slipsOnEmptyHost(site)
  await installAll(site)
  site.useSetup('prod')
  assert.match(await site.operate(block('production', '# three brokers')), /kafka1.*\n.*kafka2.*\n.*kafka3/)
  await createUser(site)
  await connectApplications(site)
  await site.step('slip, and install again', () => slipsOnRunningHost(site))
  await site.step('renew the certificates', () => renew(site))
  await site.step('add a host', () => addHost(site))
  await site.step('install a new system beside the old data disk', () => keepDataDisk(site))
  await site.step('replace a machine', () => replaceMachine(site), { isFailure: true })
  await site.step('stop another machine', (load) => stopAnother(site, () => load.flows()), { isFailure: true })
}

/** The other options: addresses, racks and a company's CA, on hosts of a trial, which are all installed at once. */
export async function companyCluster(site: Site): Promise<void> {
  await site.onAll((machine) => prepare(site, machine))
  await site.operate(block('production', 'create prod --hosts').replace('prod', 'trial'))
  await site.onAll(({ name }) => site.operate(installOn(name, { file: `trial/${name}.host` })))
  await site.untilInSync()
  await site.onAll((machine) => machine.run(block('setup-options', 'ottla-trial')))
  const addresses = await site.onAll(
    async (machine) => (await machine.run(`getent hosts ${machine.name}`)).split(' ')[0]!,
  )
  const hostsOfLoop = site.machines.map(({ name }, i) => `${addresses[i]},DNS:${name}`).join(' ')
  const issue = `for names in ${hostsOfLoop}; do host=\${names%,*}
    openssl req -x509 -days 90 -newkey rsa:2048 -nodes -CA ca.pem -CAkey ca.key -subj /CN=$host -addext basicConstraints=CA:FALSE \\
      -addext extendedKeyUsage=serverAuth -addext subjectAltName=IP:$names -keyout $host.key -out $host.crt; done`
  const installOf = (name: string, options = '') =>
    installOn(name, { file: `prod/${addresses[Number(name.at(-1)) - 1]}.host`, options })
  await site.operate(`${issue}
    ottla setup create prod --hosts ${addresses} --racks a,b,c --certificates . --set balancer.enable=true`)
  await site.onAll(({ name }) => site.operate(installOf(name)))
  await site.untilInSync()
  site.useSetup('prod')
  await createUser(site)
  // With TLS 1.3, etcd rejects a certificate only after the handshake, so curl may see a reset instead of the alert.
  await assert.rejects(
    site.operate(`cat ${addresses[0]}.{key,crt} > company.pem
    curl --tls-max 1.2 --cacert prod/etcd-ca.pem --cert company.pem https://${addresses[0]}:2379/health`),
    /alert/,
  )
  await site.step('renew the certificates', async () => {
    await site.operate(`${issue}\nottla setup create prod --renew --certificates .`)
    await site.onAll(async ({ name }) =>
      assert.equal((await site.operate(installOf(name))).match(/Renewed/g)!.length, 3),
    )
  })
  const replace = async (): Promise<void> => {
    await replaceWithEmpty(site)
    assert.match(await site.operate(installOf('kafka2', '--replace')), /3 of 3 members/)
  }
  await site.step('replace a machine', replace, { isFailure: true })
}

export async function createUser(site: Site): Promise<void> {
  await site.operate(block('production', 'ottla user set'))
  await site.operate('ottla topic create plain --partitions 6; ottla acl add User:shop --allow write --topic plain')
}

export async function prepare(site: Site, machine: Machine): Promise<void> {
  await machine.mountDisk(DATA)
  await machine.run(block('production', '.deb'))
  // Debian's package starts an etcd with its defaults.
  if (site.options.store === 'etcd' && machine.name !== 'kafka4') await machine.run('systemctl start etcd')
}

export function installOn(host: string, { file = `prod/${host}.host`, options = '' } = {}): string {
  return `ssh ${host} sudo ottla setup install - ${options} < ${file}`
}

/** The command must fail with the message, and change nothing on the machine. */
export async function slip(
  site: Site,
  machine: Machine,
  { command = installOn(machine.name), told }: Slip,
): Promise<void> {
  const before = await machine.run(STATE)
  const output = await site.operate(`if ${command} 2>&1; then echo 'It has succeeded'; fi`)
  assert.match(output, told)
  assert.doesNotMatch(output, /It has succeeded/)
  assert.equal(await machine.run(STATE), before)
  console.log(`    ${/^ottla: .*/m.exec(output)![0]}`)
}

interface Slip {
  readonly command?: string
  readonly told: RegExp
}

async function slipsOnEmptyHost(site: Site): Promise<void> {
  const machine = site.machines[0]!
  const directory = await site.operate('sha256sum prod/*')
  await slip(site, machine, {
    command: block('production', 'create prod --hosts').trim(),
    told: /already has cluster.json/,
  })
  assert.equal(await site.operate('sha256sum prod/*'), directory)
  await slip(site, machine, { command: installOn('kafka1', { file: 'prod/kafka2.host' }), told: /is for kafka2/ })
  const half = installOn('kafka1', { file: '<(head -c 1500 prod/kafka1.host)' })
  await slip(site, machine, { command: half, told: /not a complete host file/ })
  const faults: [make: string, undo: string, told: RegExp][] = [
    ['echo 127.0.1.1 kafka1 >> /etc/hosts', "sed -i '$d' /etc/hosts", /resolves to 127.0.1.1/],
    [`echo x > ${DATA}/meta.properties`, `rm ${DATA}/meta.properties`, /has data that may belong to another cluster/],
    [
      `umount ${DATA}; echo /dev/vdb ${DATA} xfs defaults 0 2 >> /etc/fstab`,
      `mount -t tmpfs -o mode=755 tmpfs ${DATA}`,
      /is not mounted/,
    ],
    [
      `systemd-run -u busy ${PYTHON} -m http.server -d /var/tmp -b 127.0.0.1 9093; until ss -ltn | grep :9093; do sleep 0.1; done`,
      'systemctl stop busy',
      /Port 9093 is in use/,
    ],
  ]
  if (site.options.store === 'etcd')
    faults.push([
      'ETCDCTL_API=3 etcdctl put a b',
      'ETCDCTL_API=3 etcdctl del a',
      /etcd already runs, and may be in use/,
    ])
  for (const [make, undo, told] of faults) {
    await machine.run(make)
    await slip(site, machine, { told })
    await machine.run(undo)
  }
  const before = await machine.run(STATE)
  assert.match(await site.operate(installOn('kafka1', { options: '--dry-run' })), /^node\.id=1$/m)
  assert.equal(await machine.run(STATE), before)
}

/** Runs the command with a `systemctl` that kills it instead of performing the action. */
export async function killAt(site: Site, machine: Machine, { action, command }: { action: string; command: string }) {
  const wrapper = `#!/bin/sh\ncase "$*" in "${action}") kill -KILL $PPID; exit 1;; esac\nexec /usr/bin/systemctl "$@"\n`
  await machine.run('cat > /usr/local/sbin/systemctl; chmod +x /usr/local/sbin/systemctl', wrapper)
  await assert.rejects(site.operate(command), /Killed|137|SIGKILL/)
  await machine.run('rm /usr/local/sbin/systemctl')
  console.log(`    killed on ${machine.name} at "systemctl ${action}"`)
}

async function installAll(site: Site): Promise<void> {
  const [first, second, third] = site.machines as [Machine, Machine, Machine]
  const startMs = performance.now()
  console.log(await site.operate(installOn(first.name)))
  console.log(`  the first host has returned after ${Math.round((performance.now() - startMs) / 1000)} s`)
  await slip(site, third, { command: installOn('kafka3', { file: 'other/kafka3.host' }), told: /of another cluster/ })
  await killAt(site, second, { action: 'daemon-reload', command: installOn('kafka2') })
  await killAt(site, second, { action: 'start ottla', command: installOn('kafka2') })
  console.log(await site.operate(block('production', 'for host in')))
  await site.untilInSync()
}

async function connectApplications(site: Site): Promise<void> {
  await site.operate(`ottla topic create hello; ottla acl add User:odd --allow write --topic hello
    printf '%s\\n' '${ODD_PASSWORD}' > odd.txt; ottla user set odd < odd.txt`)
  const command = block('production', 'user settings').trim().replace('shop', 'odd').replace('password.txt', 'odd.txt')
  for (const kind of ['java', 'ottla', 'librdkafka', 'kcat'])
    await site.operate(`${command.replace('--for java', `--for ${kind}`)} > odd.${kind}`)
  const sent = ['kcat', 'librdkafka', 'ottla']
  await site.operate('echo kcat | kcat -F odd.kcat -P -t hello')
  const python =
    'import json, confluent_kafka as k; p = k.Producer(json.load(open("odd.librdkafka"))); p.produce("hello", "librdkafka"); p.flush(30)'
  await site.operate(`${PYTHON} -c '${python}'`)
  await using kafka = new Kafka(JSON.parse(site.read('odd.ottla')))
  await kafka.send('hello', { value: 'ottla' })
  const obstacle = kafkaObstacle()
  if (obstacle === null) {
    const args = ['--bootstrap-server', 'kafka1:9093', '--topic', 'hello', '--command-config', site.pathOf('odd.java')]
    await runKafkaTool('org.apache.kafka.tools.ConsoleProducer', args, { input: 'java\n', timeoutMs: SCRIPT_MS_MAX })
    sent.push('java')
  } else assert.notEqual(process.env['CI'], 'true', obstacle)
  assert.deepEqual((await site.operate('ottla consume hello')).trim().split('\n').toSorted(), sent.toSorted())

  const refused = (settings: string) => site.operate(`! kcat -F odd.kcat ${settings} -L -m 3 2>&1`)
  assert.match(await refused('-X sasl.password=wrong'), /Authentication failed/i)
  assert.match(await refused('-X security.protocol=SSL'), /Failed to acquire metadata/)
  assert.match(await refused('-X ssl.ca.location=other/ca.pem'), /certificate verify failed/)
  const { admin } = JSON.parse(site.read('prod/cluster.json')).passwords
  const statusOf = (request: string) =>
    site.operate(`curl -s -o page -w '%{http_code}' --cacert prod/ca.pem ${request}`)
  assert.equal(await statusOf('https://kafka1:9093/api/v1/cluster'), '401')
  assert.equal(await statusOf(`-u admin:${admin} https://kafka1:9093/api/v1/cluster`), '200')
  assert.equal(await statusOf(`-u admin:${admin} https://kafka1:9093/`), '200')
  console.log(`  ${sent.join(', ')} and the console connect; no password, a wrong one and another CA are refused`)
}

async function slipsOnRunningHost(site: Site): Promise<void> {
  const machine = site.machines[1]!
  await slip(site, machine, { command: installOn('kafka2', { file: 'prod/kafka1.host' }), told: /installed as kafka2/ })
  await slip(site, machine, { command: installOn('kafka2', { file: 'other/kafka2.host' }), told: /another cluster/ })
  if (site.options.store === 'etcd')
    await slip(site, machine, { command: block('production', '--replace').trim(), told: /it is alive/ })
  await machine.run('echo num.partitions=2 >> /etc/ottla/server.properties')
  const before = await machine.run(STATE)
  assert.match(await site.operate(installOn('kafka2')), /No file needs a change/)
  assert.equal(await machine.run(STATE), before)
}

async function renew(site: Site): Promise<void> {
  const pids = () => site.onAll((machine) => machine.run('systemctl show --value -p MainPID ottla etcd'))
  const before = await pids()
  await site.operate(block('production', '--renew'))
  await site.onAll(async (machine) => {
    const { name } = machine
    const { identity } = JSON.parse(site.read(`prod/${name}.host`)).listener
    const serial = await machine.run('openssl x509 -noout -serial', identity)
    for (const port of site.options.store === 'etcd' ? [9093, 2379, 2380] : [9093]) {
      const served = `openssl s_client -connect ${name}:${port} -cert /etc/ottla/broker.pem < /dev/null | openssl x509 -noout -serial`
      await waitUntil(
        `the new certificate at ${name}:${port}`,
        async () => (await machine.run(served)) === serial,
        POLL,
      )
    }
  })
  const command = installOn('kafka2', { file: 'prod/replaced/1/kafka2.host' })
  await slip(site, site.machines[1]!, { command, told: /has revision 1, but this host already has revision 2/ })
  await site.machines[1]!.run('grep -x num.partitions=2 /etc/ottla/server.properties')
  assert.deepEqual(await pids(), before)
}

export async function addHost(site: Site): Promise<void> {
  const machine = await site.boot('kafka4')
  await prepare(site, machine)
  await site.operate(block('production', '--add-hosts'))
  site.machines.push(machine)
  await machine.run(`ls ${DATA}/*-[0-9]*/*.log`)
}

async function keepDataDisk(site: Site): Promise<void> {
  const machine = site.machines[3]!
  await machine.run(`systemctl disable --now ottla; rm /etc/ottla/* ${DATA}-identity/*`)
  await machine.run(`cp ${DATA}/meta.properties /tmp; sed -i s/^cluster.id=./cluster.id=~/ ${DATA}/meta.properties`)
  await slip(site, machine, { told: /has data that may belong to another cluster/ })
  await machine.run(`cp /tmp/meta.properties ${DATA}`)
  await site.operate(installOn('kafka4'))
}

/** Only the controller reports a missing broker, and it may be on kafka4, which Prometheus does not scrape. */
export async function untilFailedOver(site: Site, host: string): Promise<void> {
  await site.untilMetric(`ottla_under_replicated_partitions > 0 and on () up{instance="${host}:9644"} == 0`)
}

export async function replaceWithEmpty(site: Site): Promise<Machine> {
  await site.machines[1]![Symbol.asyncDispose]()
  await untilFailedOver(site, 'kafka2')
  const machine = await site.boot('kafka2')
  site.machines[1] = machine
  await prepare(site, machine)
  return machine
}

async function replaceMachine(site: Site): Promise<void> {
  const isEtcd = site.options.store === 'etcd'
  const machine = await replaceWithEmpty(site)
  const command = block('production', '--replace').trim()
  if (isEtcd) {
    await slip(site, machine, { told: /add --replace/ })
    // For this machine, kafka3 now has the address of a host without etcd.
    await machine.run("cp /etc/hosts /tmp; sed -i -e '/ kafka3/d' -e 's/ kafka4/& kafka3/' /etc/hosts")
    await slip(site, machine, { command, told: /must be healthy, and this is not true of kafka3/ })
    await machine.run('cp /tmp/hosts /etc')
    await killAt(site, machine, { action: 'daemon-reload', command })
  }
  console.log(await site.operate(command))
  assert.doesNotMatch(await site.operate('ottla topic list --under-replicated'), /orders|plain|__/)
  if (isEtcd) assert.equal((await machine.run(`${ETCDCTL} endpoint health 2>&1`)).match(/is healthy/g)!.length, 3)
  const before = await machine.run(STATE)
  await site.operate(command)
  assert.equal(await machine.run(STATE), before)
}

/** A frozen machine answers as little as one without power. The new topic needs a quorum of etcd, and so the replaced member. */
export async function stopAnother(site: Site, untilFlowing: () => Promise<void>): Promise<void> {
  const machine = site.machines[0]!
  const services = site.options.store === 'etcd' ? 'etcd ottla' : 'ottla'
  await machine.run(`systemctl kill --signal STOP ${services}`)
  await untilFailedOver(site, machine.name)
  await site.operate('ottla topic create late')
  await untilFlowing()
  await machine.run(`systemctl kill --signal KILL ${services}; systemctl start ${services}`)
}
