/**
 * The settings of the container image, which also follows the conventions of Confluent's and Bitnami's images:
 * KAFKA_CFG_X_Y, Bitnami's users and certificates, and a JAAS file. A security variable that is not understood prevents
 * the start. deploy/run chooses the data directory and the default listener.
 */
import { jaasFileOf, parseJaas, parseJaasFile } from '@ottla/base'
import { type EnvironmentSettings, isOfService, settingsFromEnvironment } from '../environment.ts'
import { BROKER_KEYS } from '../tables.ts'
import { violation } from '../values.ts'
import { addCertificates, addListenerDefaults, addUsers, mountedFile, OF_SECURED_LISTENERS } from './bitnami.ts'
import { Draft, type ImageSources } from './draft.ts'

export type ImageSettings = EnvironmentSettings & Pick<Draft, 'scramUsers' | 'problems' | 'warnings'>

const BITNAMI_PREFIX = 'KAFKA_CFG_'
/**
 * Bitnami's defaults apply only with one of these, because services of other images often have a stray KAFKA_CFG_
 * variable.
 */
const OF_BITNAMI_SERVICE = /^KAFKA_CFG_((ADVERTISED_)?LISTENERS|PROCESS_ROLES|ZOOKEEPER_CONNECT)$/
const OF_SECURITY =
  /^KAFKA_(CFG_)?((ENABLE_)?(SSL|TLS|SASL|ACLS?|AUTH[A-Z]*)|SECURITY|JAAS|KERBEROS|OAUTH|SUPER|ALLOW_EVERYONE|CONSOLE|LISTENERS?|INTER_BROKER|PRINCIPAL|DELEGATION|CERTIFICATE|(KEY|TRUST)STORE|(CLIENT|BROKER)_(USER|PASS)[A-Z]*)(_|$)/i
/** Later in a name, such a word may be meant for another program, unless the name has Bitnami's prefix. */
const SECURITY_WORD = /_(SSL|M?TLS|SASL|SCRAM|JAAS|ACLS?|AUTH[A-Z]*|PASSWORDS?)(_|$)/i
const ONLY_FOR_BITNAMI = 'has no effect without KAFKA_CFG_LISTENERS or KAFKA_CFG_PROCESS_ROLES'
const LOGIN_MODULES: Readonly<Record<string, string>> = {
  PLAIN: 'PlainLoginModule',
  'SCRAM-SHA-256': 'ScramLoginModule',
  'SCRAM-SHA-512': 'ScramLoginModule',
  GSSAPI: 'Krb5LoginModule',
}
/** The settings of the retention time, in their order of precedence. */
const RETENTION_UNITS_MS = new Map([
  ['log.retention.ms', 1],
  ['log.retention.minutes', 60_000],
  ['log.retention.hours', 3_600_000],
])

export function imageSettings(sources: ImageSources): ImageSettings {
  const draft = new Draft(sources)
  const isBitnami = Object.entries(sources.environment).some(([name, text]) => text && OF_BITNAMI_SERVICE.test(name))
  const { others, misspelt } = addVariables(draft, { isBitnami })
  if (isBitnami) addListenerDefaults(draft)
  addJaasFile(draft)
  if (isBitnami) {
    addUsers(draft)
    addCertificates(draft)
  }
  const { settings, scramUsers, problems, warnings } = draft
  const ignored: string[] = []
  for (const name of others.filter((one) => !draft.used.has(one))) {
    const hasWord = SECURITY_WORD.test(name)
    if (isHarmless(draft, name)) ignored.push(name)
    else if (OF_SECURED_LISTENERS.test(name) && !isBitnami) {
      const reports = name.includes('CLIENT_AUTH') ? problems : warnings
      reports.push(`${name} ${ONLY_FOR_BITNAMI}`)
    } else if (OF_SECURED_LISTENERS.test(name))
      warnings.push(`${name} has no effect, because no listener uses ${/TLS|CERT/.test(name) ? 'TLS' : 'passwords'}`)
    else if (OF_SECURITY.test(name) || (hasWord && name.startsWith(BITNAMI_PREFIX)))
      problems.push(
        `The variable ${name} looks like a security setting, but matches none, so the broker could be unprotected. Correct or remove it, or rename it if it is for another program`,
      )
    else if (hasWord) warnings.push(`${name} matches no setting, so it does not protect the broker`)
    else ignored.push(name)
  }
  return { settings, others: ignored, misspelt, scramUsers, problems, warnings }
}

/** KAFKA_X_Y and the settings file take precedence over KAFKA_CFG_X_Y. */
function addVariables(
  draft: Draft,
  { isBitnami }: { readonly isBitnami: boolean },
): Omit<EnvironmentSettings, 'settings'> {
  const { environment, foreignSettings } = draft.sources
  const entries = Object.entries(environment)
  const usual = Object.fromEntries(entries.filter(([name]) => !name.startsWith(BITNAMI_PREFIX)))
  const own = settingsFromEnvironment(usual, foreignSettings)
  const inForce = { ...draft.sources.ofFiles, ...own.settings, ...draft.sources.ofArguments }
  const others = [...own.others]
  const misspelt = new Map(own.misspelt)
  for (const [name, text] of entries) {
    if (!name.startsWith(BITNAMI_PREFIX) || text === undefined) continue
    // Bitnami's image keeps the underscore in these two names of listeners.
    const plain = name.replace('CFG_', '').replace(/(?<=^KAFKA_LISTENER_NAME_SASL)_(?=(SSL|PLAINTEXT)_)/, '__')
    const found = settingsFromEnvironment({ [plain]: text }, foreignSettings)
    // An empty variable is usually an unset one that Compose has interpolated. Only this setting is emptied on purpose.
    if (text === '' && !name.endsWith('_IDENTIFICATION_ALGORITHM')) continue
    if (found.others.length > 0) others.push(name)
    for (const meant of found.misspelt.values()) misspelt.set(name, meant.replace('KAFKA_', BITNAMI_PREFIX))
    const [key] = Object.keys(found.settings)
    if (key === undefined) continue
    const other = own.settings[key] ?? draft.sources.ofFiles[key]
    const reports = OF_SECURITY.test(name) ? draft.problems : draft.warnings
    if ((other ?? text) !== text)
      reports.push(`${name} is overridden by ${plain} or the settings file: remove one of them`)
    // A stray variable, which the service's own image has ignored, must not delete records.
    else if (!isBitnami && /retention|cleanup/.test(key) && !retainsAsLong(key, text, inForce))
      draft.warnings.push(`${name} ${ONLY_FOR_BITNAMI}. Use ${plain}`)
    else draft.settings[key] = text
  }
  const hasLongerTime = RETENTION_UNITS_MS.keys().some((key) => key in draft.settings)
  Object.assign(draft.settings, own.settings)
  if (hasLongerTime && environment['KAFKA_CFG_LOG_RETENTION_BYTES'] && !draft.values.has('log.retention.bytes'))
    draft.warnings.push(
      'The retention time applies, but no limit of the size, so the disk may fill up. Set KAFKA_LOG_RETENTION_BYTES',
    )
  return { others, misspelt }
}

/**
 * Whether a limit would take effect, and keep everything that the settings in force keep. No cleanup policy does,
 * because compaction deletes records too. Local retention only chooses where records are.
 */
function retainsAsLong(key: string, text: string, inForce: ImageSources['ofFiles']): boolean {
  const definition = BROKER_KEYS.get(key)
  if (definition === undefined || violation(definition, text) !== null || /^log\.local\.|interval/.test(key))
    return false
  if (key === 'log.retention.time.basis') return text === 'append'
  const limitOf = (name: string, value: string | null): number =>
    Number(value) < 0 ? Number.POSITIVE_INFINITY : Number(value) * (RETENTION_UNITS_MS.get(name) ?? 1)
  const synonyms = RETENTION_UNITS_MS.has(key) ? [...RETENTION_UNITS_MS.keys()] : [key]
  const present = synonyms.find((name) => inForce[name]) ?? synonyms.at(-1)!
  if (synonyms.indexOf(present) < synonyms.indexOf(key)) return false
  return limitOf(key, text) >= limitOf(present, inForce[present] ?? BROKER_KEYS.get(present)!.defaultValue)
}

/** As in Kafka, the file applies to each mechanism that has no `sasl.jaas.config`. */
function addJaasFile(draft: Draft): void {
  const lacking = draft.mechanisms.filter(({ key, mechanism }) => !draft.values.has(key) && mechanism in LOGIN_MODULES)
  const named = jaasFileOf(draft.sources.environment['KAFKA_OPTS'])
  if (named && draft.mechanisms.length === 0)
    draft.warnings.push('The JAAS file has no effect, because no listener uses SASL')
  if (lacking.length === 0) return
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
  if (/^KAFKA_(TLS_)?CONTROLLER_/.test(name)) return true
  if (/_ENABLED?(_|$)/.test(name) && ['FALSE', 'NO', '0'].includes(text)) return true
  // Only clients have this setting, and may share a file of variables with the broker.
  if (name === 'KAFKA_SSL_CA_LOCATION') return true
  // Compose files often have these two settings of clients, which Kafka's brokers ignore too.
  if (/^KAFKA_(CFG_)?SASL_MECHANISMS?$/.test(name)) return draft.mechanisms.some(({ mechanism }) => mechanism === text)
  const isInForce = draft.listeners.some(({ securityProtocol }) => securityProtocol === text)
  return /^KAFKA_(CFG_)?SECURITY_PROTOCOL$/.test(name) && isInForce
}
