/**
 * The settings of the container image, which also follows the conventions of Confluent's and Bitnami's images: KAFKA_CFG_X_Y, Bitnami's
 * users and certificates, and a JAAS file. A security variable that is not understood prevents the start. deploy/run chooses the data
 * directory and the default listener.
 */
import { jaasFileOf, parseJaas, parseJaasFile } from '@ottla/base'
import { type EnvironmentSettings, isOfService, settingsFromEnvironment } from '../environment.ts'
import { addCertificates, addListenerDefaults, addUsers, mountedFile, OF_SECURED_LISTENERS } from './bitnami.ts'
import { Draft, type ImageSources } from './draft.ts'

export type ImageSettings = EnvironmentSettings & Pick<Draft, 'scramUsers' | 'problems' | 'warnings'>

const BITNAMI_PREFIX = 'KAFKA_CFG_'
/** Bitnami's defaults apply only with one of these, because services of other images often have a stray KAFKA_CFG_ variable. */
const OF_BITNAMI_SERVICE = /^KAFKA_CFG_((ADVERTISED_)?LISTENERS|PROCESS_ROLES|ZOOKEEPER_CONNECT)$/
const OF_SECURITY =
  /^KAFKA_(CFG_)?((ENABLE_)?(SSL|TLS|SASL|ACLS?|AUTH[A-Z]*)|SECURITY|JAAS|KERBEROS|OAUTH|SUPER|ALLOW_EVERYONE|CONSOLE|LISTENERS?|INTER_BROKER|PRINCIPAL|DELEGATION|CERTIFICATE|(KEY|TRUST)STORE|(CLIENT|BROKER)_(USER|PASS)[A-Z]*)(_|$)/i
const LOGIN_MODULES: Readonly<Record<string, string>> = {
  PLAIN: 'PlainLoginModule',
  'SCRAM-SHA-256': 'ScramLoginModule',
  'SCRAM-SHA-512': 'ScramLoginModule',
  GSSAPI: 'Krb5LoginModule',
}

export function imageSettings(sources: ImageSources): ImageSettings {
  const draft = new Draft(sources)
  const { others, misspelt } = addVariables(draft)
  const isBitnami = Object.keys(sources.environment).some(
    (name) => OF_BITNAMI_SERVICE.test(name) || OF_SECURED_LISTENERS.test(name),
  )
  if (isBitnami) addListenerDefaults(draft)
  addJaasFile(draft)
  if (isBitnami) {
    addUsers(draft)
    addCertificates(draft)
  }
  const { settings, scramUsers, problems, warnings } = draft
  const ignored: string[] = []
  for (const name of others.filter((one) => !draft.used.has(one))) {
    if (OF_SECURED_LISTENERS.test(name))
      warnings.push(`${name} has no effect, because no listener uses ${/TLS|CERT/.test(name) ? 'TLS' : 'passwords'}`)
    else if (OF_SECURITY.test(name) && !isHarmless(draft, name))
      problems.push(
        `The variable ${name} looks like a security setting, but matches none, so the broker could be unprotected. Correct or remove it, or rename it if it is for another program`,
      )
    else ignored.push(name)
  }
  return { settings, others: ignored, misspelt, scramUsers, problems, warnings }
}

/** KAFKA_X_Y takes precedence over KAFKA_CFG_X_Y, as it does in Bitnami's image for the settings that have both. */
function addVariables(draft: Draft): Omit<EnvironmentSettings, 'settings'> {
  const { environment, foreignSettings } = draft.sources
  const entries = Object.entries(environment)
  const usual = Object.fromEntries(entries.filter(([name]) => !name.startsWith(BITNAMI_PREFIX)))
  const own = settingsFromEnvironment(usual, foreignSettings)
  const others = [...own.others]
  const misspelt = new Map(own.misspelt)
  for (const [name, text] of entries) {
    if (!name.startsWith(BITNAMI_PREFIX) || text === undefined) continue
    // Bitnami's image keeps the underscore in these two names of listeners.
    const plain = name.replace('CFG_', '').replace(/(?<=^KAFKA_LISTENER_NAME_SASL)_(?=(SSL|PLAINTEXT)_)/, '__')
    const found = settingsFromEnvironment({ [plain]: text }, foreignSettings)
    // An empty variable is usually an unset one that Compose has interpolated. Only this setting is emptied on purpose.
    if (text === '' && !name.endsWith('_IDENTIFICATION_ALGORITHM')) continue
    Object.assign(draft.settings, found.settings)
    if (found.others.length > 0) others.push(name)
    for (const meant of found.misspelt.values()) misspelt.set(name, meant.replace('KAFKA_', BITNAMI_PREFIX))
    if ((usual[plain] ?? text) === text) continue
    const reports = OF_SECURITY.test(name) ? draft.problems : draft.warnings
    reports.push(`${name} is overridden by another value in ${plain}: remove one of them`)
  }
  Object.assign(draft.settings, own.settings)
  return { others, misspelt }
}

/** As in Kafka, the file applies to each mechanism that has no `sasl.jaas.config`. */
function addJaasFile(draft: Draft): void {
  const lacking = draft.mechanisms.filter(({ key, mechanism }) => !draft.values.has(key) && mechanism in LOGIN_MODULES)
  if (lacking.length === 0) return
  const named = jaasFileOf(draft.sources.environment['KAFKA_OPTS'])
  // Bitnami's image copies its mounted files to /opt, so KAFKA_OPTS may name the copy.
  const path = named && draft.sources.exists(named) ? named : (mountedFile(draft, 'kafka_jaas.conf') ?? named)
  if (path === undefined) return
  draft.used.add('KAFKA_OPTS')
  // SCRAM needs no entry, and the other mechanisms do not start without one.
  const sections = parseJaasFile(draft.read(path, draft.warnings) ?? '')
  for (const { listener, mechanism, key } of lacking) {
    const entries = sections.get(`${listener.toLowerCase()}.KafkaServer`) ?? sections.get('KafkaServer')
    const entry = entries?.find((one) => parseJaas(one)?.module === LOGIN_MODULES[mechanism])
    draft.setDefault(key, entry)
  }
}

/** Whether ignoring the variable cannot leave the broker with less protection than the user has asked for. */
function isHarmless(draft: Draft, name: string): boolean {
  const text = draft.sources.environment[name]!.toUpperCase()
  const isReferenced = draft.values.values().some((value) => value.includes(`:${name}}`))
  if (text === '' || isOfService(name) || isReferenced) return true
  // Controller listeners are never opened.
  if (name === 'KAFKA_TLS_CONTROLLER_CLIENT_AUTH') return true
  // Compose files often have these two settings of clients, which Kafka's brokers ignore too.
  if (/^KAFKA_(CFG_)?SASL_MECHANISMS?$/.test(name)) return draft.mechanisms.some(({ mechanism }) => mechanism === text)
  const isInForce = draft.listeners.some(({ securityProtocol }) => securityProtocol === text)
  return /^KAFKA_(CFG_)?SECURITY_PROTOCOL$/.test(name) && isInForce
}
