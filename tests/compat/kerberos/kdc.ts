/** MIT's KDC on a free port of 127.0.0.1, with its own configuration and database in a temporary directory. */
import { existsSync, globSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { Child } from '../../support/child.ts'
import { FAKETIME } from '../../support/debian.ts'
import { reservePort } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

export const REALM = 'OTTLA.TEST'
/** The principal of every broker. The configuration turns off the resolution of host names. */
export const BROKER = 'kafka/127.0.0.1'

/** The variables that give a process a wrong clock. */
export function anHourAhead(): Record<string, string> {
  return { LD_PRELOAD: globSync(FAKETIME)[0]!, FAKETIME: '+1h', DONT_FAKE_MONOTONIC: '1' }
}

/** Such a process leaves these files behind if it is killed. */
export function removeClockFiles(pid: number | string): void {
  for (const name of ['faketime_shm', 'sem.faketime_sem']) rmSync(`/dev/shm/${name}_${pid}`, { force: true })
}

export class Kdc implements AsyncDisposable {
  readonly directory = new TempDirectory('kerberos')
  /** The variables that make a process use this KDC, and none of the machine's Kerberos files. */
  readonly environment = {
    KRB5_CONFIG: this.directory.of('krb5.conf'),
    KRB5_KDC_PROFILE: this.directory.write('kdc.conf', []),
    KRB5CCNAME: `FILE:${this.directory.of('default.cache')}`,
    KRB5_CLIENT_KTNAME: this.directory.of('absent.keytab'),
    KRB5RCACHEDIR: this.directory.path,
  }
  #process: Child | null = null

  static async start(): Promise<Kdc> {
    const kdc = new Kdc()
    const [address, { directory }] = [`127.0.0.1:${await reservePort()}`, kdc]
    directory.write('krb5.conf', [
      ...['[libdefaults]', `default_realm = ${REALM}`, 'udp_preference_limit = 1'],
      ...['dns_lookup_kdc = false', 'dns_lookup_realm = false', 'dns_canonicalize_hostname = false', 'rdns = false'],
      // The reservation holds the UDP port. Clients fall back to it, so a stopped KDC looks like one that does not
      // respond.
      ...['[kdcdefaults]', 'kdc_listen = ""', `kdc_tcp_listen = ${address}`],
      ...['[realms]', `${REALM} = {`, `kdc = ${address}`, `database_name = ${directory.of('database')}`],
      ...[`key_stash_file = ${directory.of('stash')}`, '}', '[logging]', `default = FILE:${directory.of('kdc.log')}`],
    ])
    await succeed('/usr/sbin/kdb5_util', ['create', '-s', '-P', 'master'], { env: kdc.environment })
    await kdc.add(BROKER)
    await kdc.run()
    return kdc
  }

  get log(): string {
    return existsSync(this.directory.of('kdc.log')) ? readFileSync(this.directory.of('kdc.log'), 'utf8') : ''
  }

  /** The number of tickets for a broker that this user has obtained. */
  ticketsOf(name: string): number {
    return this.log
      .split('\n')
      .filter((line) => line.includes('ISSUE') && line.includes(` ${name}@${REALM} for kafka/`)).length
  }

  /** Creates a principal and its keytab. */
  async add(name: string, { lifetimeSeconds = 36_000 } = {}): Promise<void> {
    await this.#admin('addprinc', '-randkey', '+requires_preauth', '-maxlife', `${lifetimeSeconds}s`, name)
    await this.rotate(name)
  }

  /** Gives the principal a new key, and writes a keytab that has only this key. */
  async rotate(name: string, keytab = this.keytabOf(name)): Promise<void> {
    await this.#admin('ktadd', '-k', `${keytab}.new`, name)
    renameSync(`${keytab}.new`, keytab)
  }

  keytabOf(name: string): string {
    return this.directory.of(`${name.replace('/', '-')}.keytab`)
  }

  loginOf(name: string): { principal: string; keytab: string } {
    return { principal: `${name}@${REALM}`, keytab: this.keytabOf(name) }
  }

  jaasOf(name: string, { principal, keytab } = this.loginOf(name)): string {
    const options = `useKeyTab=true storeKey=true keyTab="${keytab}" principal="${principal}"`
    return `com.sun.security.auth.module.Krb5LoginModule required ${options};`
  }

  /** Writes the properties of a Kafka client, and returns their path. */
  propertiesOf(name: string, jaas = this.jaasOf(name)): string {
    const lines = ['security.protocol=SASL_PLAINTEXT', 'sasl.kerberos.service.name=kafka', `sasl.jaas.config=${jaas}`]
    return this.directory.write(`${name}.properties`, lines)
  }

  /** The settings of a broker whose listener SASL_PLAINTEXT has only Kerberos, and that enforces ACLs. */
  settingsOf(broker: string): string[] {
    return [
      'inter.broker.listener.name=SASL_PLAINTEXT',
      `listener.name.sasl_plaintext.gssapi.sasl.jaas.config=${this.jaasOf(broker)}`,
      'sasl.kerberos.service.name=kafka',
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users=User:admin;User:kafka',
      'group.initial.rebalance.delay.ms=0',
    ]
  }

  async run(): Promise<void> {
    const starts = (): number => this.log.split('commencing operation').length
    const before = starts()
    this.#process = new Child(['/usr/sbin/krb5kdc', '-n'], { env: this.environment })
    await waitUntil('the KDC to start', () => starts() > before || { missing: this.log })
  }

  /** The KDC's port stays open, but it does not respond. */
  freeze(): void {
    this.#process!.signal('SIGSTOP')
  }

  async stop(): Promise<void> {
    await this.#process?.kill()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
    this.directory[Symbol.dispose]()
  }

  async #admin(...args: readonly string[]): Promise<void> {
    await succeed('/usr/sbin/kadmin.local', args, { env: this.environment })
  }
}
