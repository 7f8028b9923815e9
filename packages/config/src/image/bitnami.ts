/**
 * Derives the settings that Bitnami's image of Kafka derives from its own variables: addresses, SASL users and
 * certificates.
 */
import { isScram } from '@ottla/protocol/sasl'
import type { Draft } from './draft.ts'

/** Bitnami's variables that take effect only on a listener with SASL or TLS. */
export const OF_SECURED_LISTENERS =
  /^KAFKA_(CLIENT_(USERS|PASSWORDS)|INTER_BROKER_(USER|PASSWORD)|CERTIFICATE_PASSWORD|TLS_(TYPE|TRUSTSTORE_FILE|CLIENT_AUTH))(_FILE)?$/

const CONFIG_DIRECTORIES = ['/bitnami/kafka/config', '/opt/bitnami/kafka/config']
const USER_DEFAULT = 'user'

type User = readonly [name: string, password: string]

export function mountedFile({ sources }: Draft, name: string): string | undefined {
  return CONFIG_DIRECTORIES.map((directory) => `${directory}/${name}`).find(sources.exists)
}

export function addListenerDefaults(draft: Draft): void {
  if (/(^|,)\s*CONTROLLER:/i.test(draft.values.get('listeners') ?? ''))
    draft.setDefault('controller.listener.names', 'CONTROLLER')
  // Other services connect to the address, so an empty host stands for the container's name, not for localhost.
  const advertised = draft.values.get('advertised.listeners') ?? draft.values.get('listeners')
  if (advertised?.includes('://:'))
    draft.settings['advertised.listeners'] = advertised.split('://:').join(`://${draft.sources.hostName}:`)
  const names = draft.listeners.map(({ name }) => name)
  if (!names.includes('PLAINTEXT') && !draft.values.has('security.inter.broker.protocol'))
    draft.setDefault('inter.broker.listener.name', names.includes('INTERNAL') ? 'INTERNAL' : names[0])
  if (draft.mechanisms.length > 0) draft.setDefault('sasl.enabled.mechanisms', 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512')
}

/** Unlike Bitnami's image, this creates no user with a well-known default password. */
export function addUsers(draft: Draft): void {
  const mechanisms = draft.mechanisms.filter(({ mechanism }) => mechanism === 'PLAIN' || isScram(mechanism))
  if (mechanisms.length === 0) return
  const { values } = draft
  const clients = clientUsers(draft)
  const name = draft.variable('KAFKA_INTER_BROKER_USER') ?? USER_DEFAULT
  const password = draft.variable('KAFKA_INTER_BROKER_PASSWORD')
  if (password !== undefined && clients.some(([user, secret]) => user === name && secret !== password))
    draft.warnings.push(
      'KAFKA_CLIENT_PASSWORDS and KAFKA_INTER_BROKER_PASSWORD give one user different passwords, so one of them may be rejected. Set KAFKA_INTER_BROKER_USER to another name',
    )
  const betweenBrokers = values.get('inter.broker.listener.name') ?? values.get('security.inter.broker.protocol')
  for (const { listener, mechanism, key } of mechanisms) {
    const isOwn = password !== undefined && listener === (betweenBrokers?.toUpperCase() ?? 'PLAINTEXT')
    const users = [...new Map(isOwn ? [...clients, [name, password]] : clients)]
    const login = isOwn ? ` username=${jaasText(name)} password=${jaasText(password)}` : ''
    if (mechanism !== 'PLAIN') {
      if (isOwn) draft.setDefault(key, `ScramLoginModule required${login};`)
      for (const user of users) addScramUser(draft, mechanism, user)
    } else if (users.length > 0) {
      const accepted = users.map(([user, secret]) => ` ${jaasText(`user_${user}`)}=${jaasText(secret)}`)
      draft.setDefault(key, `PlainLoginModule required${login}${accepted.join('')};`, {
        from: 'KAFKA_CLIENT_PASSWORDS',
      })
    } else if (!values.has(key)) {
      draft.problems.push(
        `Listener ${listener} has no users, and there is no default password: set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS`,
      )
    }
  }
}

function clientUsers(draft: Draft): User[] {
  const list = (name: string): string[] | undefined => draft.variable(name)?.match(/[^,;\s]+/g) ?? undefined
  const passwords = list('KAFKA_CLIENT_PASSWORDS') ?? []
  const names = list('KAFKA_CLIENT_USERS') ?? (passwords.length > 0 ? [USER_DEFAULT] : [])
  if (names.length === passwords.length) return names.map((name, index) => [name, passwords[index]!])
  draft.problems.push(
    `KAFKA_CLIENT_PASSWORDS needs one password for each user of KAFKA_CLIENT_USERS, but has ${passwords.length} for ${names.length}. Commas, semicolons and spaces separate them`,
  )
  return []
}

function addScramUser(draft: Draft, mechanism: string, user: User): void {
  const start = `${mechanism}=[name="${user[0]}",`
  // The format has no escapes, so the rest of such a text would be read as another field.
  if (user.some((text) => text.includes('"') && text.includes(',')))
    draft.problems.push(`The name or password of SCRAM user ${user[0]} must not have both a comma and a double quote`)
  else if (!draft.scramUsers.some((line) => line.startsWith(start)))
    draft.scramUsers.push(`${start}password="${user[1]}"]`)
}

function jaasText(text: string): string {
  return `"${text.replaceAll(/["\\]/g, '\\$&')}"`
}

export function addCertificates(draft: Draft): void {
  const listeners = draft.listeners.filter(({ securityProtocol }) => securityProtocol.endsWith('SSL'))
  if (listeners.length === 0) return
  const type = draft.variable('KAFKA_TLS_TYPE')?.toUpperCase() ?? 'JKS'
  if (type !== 'JKS' && type !== 'PEM') return void draft.problems.push('KAFKA_TLS_TYPE must be JKS or PEM')
  // As in Kafka, the setting for all listeners has no effect with SASL, and the broker warns of that.
  const clientAuth = listeners.some(({ securityProtocol }) => securityProtocol === 'SSL') ? 'required' : undefined
  draft.setDefault('ssl.client.auth', draft.variable('KAFKA_TLS_CLIENT_AUTH') ?? clientAuth, {
    from: 'KAFKA_TLS_CLIENT_AUTH',
  })
  for (const { name } of listeners) {
    const from = `KAFKA_TLS_${name}_CLIENT_AUTH`
    draft.setDefault(`listener.name.${name.toLowerCase()}.ssl.client.auth`, draft.variable(from), { from })
  }
  const password = draft.variable('KAFKA_CERTIFICATE_PASSWORD')
  for (const part of type === 'JKS' ? ['key', 'keystore', 'truststore'] : ['key'])
    draft.setDefault(`ssl.${part}.password`, password)
  if (type === 'PEM') for (const store of ['keystore', 'truststore']) draft.setDefault(`ssl.${store}.type`, type)
  const pathOf = (name: string): string =>
    mountedFile(draft, `certs/${name}`) ?? `${CONFIG_DIRECTORIES[1]}/certs/${name}`
  const trusted =
    draft.variable('KAFKA_TLS_TRUSTSTORE_FILE') ?? mountedFile(draft, `certs/kafka.truststore.${type.toLowerCase()}`)
  if (!draft.values.has('ssl.truststore.certificates'))
    draft.setDefault('ssl.truststore.location', trusted, { from: 'KAFKA_TLS_TRUSTSTORE_FILE' })
  const hasKey = (prefix: string): boolean =>
    ['location', 'key'].some((part) => draft.values.has(`${prefix}ssl.keystore.${part}`))
  const keyless = listeners.map(({ name }) => `listener.name.${name.toLowerCase()}.`).filter((one) => !hasKey(one))
  if (hasKey('') || keyless.length === 0) return
  if (type === 'JKS') return draft.setDefault('ssl.keystore.location', pathOf('kafka.keystore.jks'))
  const [key, chain] = ['key', 'pem'].map((suffix) => draft.read(pathOf(`kafka.keystore.${suffix}`)))
  // A listener with a key store of its own must not inherit a key.
  for (const prefix of keyless.length === listeners.length ? [''] : keyless) {
    draft.setDefault(`${prefix}ssl.keystore.key`, key)
    draft.setDefault(`${prefix}ssl.keystore.certificate.chain`, chain)
  }
}
