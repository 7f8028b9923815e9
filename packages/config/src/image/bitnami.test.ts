/** Tables of the exact security settings that follow from Bitnami's variables and files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addCertificates, addListenerDefaults, addUsers } from './bitnami.ts'
import { Draft } from './draft.ts'

type Texts = Record<string, string>

/** An outcome that is left out must be empty. */
interface Case {
  readonly given?: Texts
  readonly environment?: Texts
  /** The files that exist. Each contains its own path. */
  readonly files?: readonly string[]
  readonly settings?: Texts
  readonly scramUsers?: readonly string[]
  readonly problems?: RegExp
  readonly warnings?: RegExp
}

function table(step: (draft: Draft) => void, { shared = {}, cases }: { shared?: Texts; cases: Record<string, Case> }) {
  for (const [name, { given, environment = {}, files = [], ...expected }] of Object.entries(cases)) {
    test(name, () => {
      const draft = new Draft({
        environment,
        ofFiles: { ...shared, ...given },
        ofArguments: {},
        foreignSettings: [],
        hostName: 'box',
        exists: (path) => files.includes(path),
        readText: (path) => (files.includes(path) ? path : assert.fail(`Cannot read ${path}`)),
      })
      step(draft)
      assert.deepEqual(draft.settings, expected.settings ?? {})
      assert.deepEqual(draft.scramUsers, expected.scramUsers ?? [])
      assert.match(draft.problems.join('\n'), expected.problems ?? /^$/)
      assert.match(draft.warnings.join('\n'), expected.warnings ?? /^$/)
    })
  }
}

const PROTOCOLS = 'listener.security.protocol.map'
const BETWEEN_BROKERS = 'inter.broker.listener.name'
const MECHANISMS = 'sasl.enabled.mechanisms'

table(addListenerDefaults, {
  shared: { [PROTOCOLS]: 'CONTROLLER:PLAINTEXT,INTERNAL:SSL,MY_CONTROLLER:SSL' },
  cases: {
    'the controller’s listener is not opened to clients': {
      given: { listeners: 'CONTROLLER://a:1,SSL://a:2' },
      settings: { 'controller.listener.names': 'CONTROLLER', [BETWEEN_BROKERS]: 'SSL' },
    },
    'the controller’s listener is recognized in lower case': {
      given: { listeners: 'SSL://a:1, controller://a:2' },
      settings: { 'controller.listener.names': 'CONTROLLER', [BETWEEN_BROKERS]: 'SSL' },
    },
    'a similar name is not the controller’s': { given: { listeners: 'MY_CONTROLLER://a:1,PLAINTEXT://a:2' } },
    'brokers prefer INTERNAL to the first listener': {
      given: { listeners: 'SSL://a:1,INTERNAL://a:2' },
      settings: { [BETWEEN_BROKERS]: 'INTERNAL' },
    },
    'SASL enables the mechanisms with passwords': {
      given: { listeners: 'SASL_SSL://a:1' },
      settings: { [BETWEEN_BROKERS]: 'SASL_SSL', [MECHANISMS]: 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512' },
    },
    'the user’s protocol and mechanisms are kept': {
      given: { listeners: 'SASL_SSL://a:1', 'security.inter.broker.protocol': 'SASL_SSL', [MECHANISMS]: 'GSSAPI' },
    },
  },
})

const PLAIN = 'listener.name.sasl_ssl.plain.sasl.jaas.config'
const SCRAM = { [MECHANISMS]: 'SCRAM-SHA-256' }
const ANN = { KAFKA_CLIENT_USERS: 'ann', KAFKA_CLIENT_PASSWORDS: 'a' }
const BROKER = { KAFKA_INTER_BROKER_USER: 'broker', KAFKA_INTER_BROKER_PASSWORD: 'b' }
const plain = (options: string) => ({ [PLAIN]: `PlainLoginModule required ${options};` })

table(addUsers, {
  shared: { listeners: 'SASL_SSL://a:1', [MECHANISMS]: 'PLAIN' },
  cases: {
    'no user is created without SASL': { given: { listeners: 'SSL://a:1' }, environment: ANN },
    'no user is created for Kerberos': { given: { [MECHANISMS]: 'GSSAPI' }, environment: ANN },
    'PLAIN has no default password': { problems: /SASL_SSL has no users/ },
    'SCRAM has no default password': { given: SCRAM },
    'a user without a password is refused': { environment: { KAFKA_CLIENT_USERS: 'ann' }, problems: /has 0 for 1/ },
    'a password with a space is refused, and not shortened': {
      environment: { ...ANN, KAFKA_CLIENT_PASSWORDS: 'a b' },
      problems: /has 2 for 1/,
    },
    'a password alone belongs to the default user': {
      environment: { KAFKA_CLIENT_PASSWORDS: 'a' },
      settings: plain('"user_user"="a"'),
    },
    'a file of passwords overrides the variable': {
      environment: { ...ANN, KAFKA_CLIENT_PASSWORDS_FILE: '/secret' },
      files: ['/secret'],
      settings: plain('"user_ann"="/secret"'),
    },
    'the user’s JAAS setting is kept': {
      given: { [PLAIN]: 'own' },
      environment: ANN,
      warnings: /PASSWORDS is overridden/,
    },
    'a listener’s own mechanisms decide': {
      given: { [`listener.name.sasl_ssl.${MECHANISMS}`]: 'SCRAM-SHA-512' },
      environment: ANN,
      scramUsers: ['SCRAM-SHA-512=[name="ann",password="a"]'],
    },
    'the clients’ listener does not accept the brokers’ PLAIN user': {
      environment: { ...ANN, ...BROKER },
      settings: plain('"user_ann"="a"'),
    },
    'the brokers’ listener is found by its protocol': {
      given: { 'security.inter.broker.protocol': 'SASL_SSL' },
      environment: BROKER,
      settings: plain('username="broker" password="b" "user_broker"="b"'),
    },
    'brokers log in with SCRAM': {
      given: { ...SCRAM, [BETWEEN_BROKERS]: 'sasl_ssl' },
      environment: BROKER,
      settings: {
        'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config':
          'ScramLoginModule required username="broker" password="b";',
      },
      scramUsers: ['SCRAM-SHA-256=[name="broker",password="b"]'],
    },
    'brokers and clients may share a user': {
      given: { [BETWEEN_BROKERS]: 'SASL_SSL' },
      environment: { KAFKA_CLIENT_PASSWORDS: 'b', KAFKA_INTER_BROKER_PASSWORD: 'b' },
      settings: plain('username="user" password="b" "user_user"="b"'),
    },
    'two passwords for one user are reported': {
      given: { [BETWEEN_BROKERS]: 'SASL_SSL' },
      environment: { KAFKA_CLIENT_PASSWORDS: 'a', KAFKA_INTER_BROKER_PASSWORD: 'b' },
      settings: plain('username="user" password="b" "user_user"="b"'),
      warnings: /different passwords/,
    },
  },
})

const CERTS = '/opt/bitnami/kafka/config/certs/kafka'
const JKS_FILES = [`${CERTS}.keystore.jks`, `${CERTS}.truststore.jks`]
const KEY = { 'ssl.keystore.location': `${CERTS}.keystore.jks` }
const TRUST = { 'ssl.truststore.location': `${CERTS}.truststore.jks` }
const REQUIRED = { 'ssl.client.auth': 'required' }
const PEM = { 'ssl.keystore.type': 'PEM', 'ssl.truststore.type': 'PEM' }
const OWN_KEY = { 'listener.name.ssl.ssl.keystore.location': '/own' }

table(addCertificates, {
  shared: { listeners: 'SSL://a:1' },
  cases: {
    'certificates are not used without TLS': { given: { listeners: 'SASL_PLAINTEXT://a:1' }, files: JKS_FILES },
    'SSL requires a client certificate': { files: JKS_FILES, settings: { ...KEY, ...TRUST, ...REQUIRED } },
    'an empty variable does not turn client certificates off': {
      environment: { KAFKA_TLS_CLIENT_AUTH: '' },
      files: JKS_FILES,
      settings: { ...KEY, ...TRUST, ...REQUIRED },
    },
    'client certificates can be turned off': {
      environment: { KAFKA_TLS_CLIENT_AUTH: 'none' },
      settings: { ...KEY, 'ssl.client.auth': 'none' },
    },
    'SASL_SSL requires no client certificate': { given: { listeners: 'SASL_SSL://a:1' }, settings: KEY },
    'SASL_SSL requires a client certificate by its own variable': {
      given: { listeners: 'SASL_SSL://a:1' },
      environment: { KAFKA_TLS_SASL_SSL_CLIENT_AUTH: 'required' },
      files: JKS_FILES,
      settings: { ...KEY, ...TRUST, 'listener.name.sasl_ssl.ssl.client.auth': 'required' },
    },
    'a named trust store overrides the mounted one': {
      environment: { KAFKA_TLS_TRUSTSTORE_FILE: '/own' },
      files: JKS_FILES,
      settings: { ...KEY, ...REQUIRED, 'ssl.truststore.location': '/own' },
    },
    'inline keys and certificates are kept': {
      given: { 'ssl.keystore.key': 'own', 'ssl.truststore.certificates': 'own' },
      files: JKS_FILES,
      settings: REQUIRED,
    },
    'a listener with its own key needs no other': {
      given: OWN_KEY,
      files: JKS_FILES,
      settings: { ...TRUST, ...REQUIRED },
    },
    'one listener’s own key leaves the mounted one to the others': {
      given: { ...OWN_KEY, listeners: 'SSL://a:1,SASL_SSL://a:2' },
      files: JKS_FILES,
      settings: { ...KEY, ...TRUST, ...REQUIRED },
    },
    'with PEM, the password is only for the key': {
      given: { listeners: 'SASL_SSL://a:1' },
      environment: { KAFKA_TLS_TYPE: 'PEM', KAFKA_CERTIFICATE_PASSWORD: 'a' },
      files: [`${CERTS}.keystore.key`, `${CERTS}.keystore.pem`],
      settings: {
        ...PEM,
        'ssl.key.password': 'a',
        'ssl.keystore.key': `${CERTS}.keystore.key`,
        'ssl.keystore.certificate.chain': `${CERTS}.keystore.pem`,
      },
    },
    'a listener with its own key store does not inherit the mounted PEM key': {
      given: { ...OWN_KEY, listeners: 'SSL://a:1,SASL_SSL://a:2' },
      environment: { KAFKA_TLS_TYPE: 'PEM' },
      files: [`${CERTS}.keystore.key`, `${CERTS}.keystore.pem`],
      settings: {
        ...PEM,
        ...REQUIRED,
        'listener.name.sasl_ssl.ssl.keystore.key': `${CERTS}.keystore.key`,
        'listener.name.sasl_ssl.ssl.keystore.certificate.chain': `${CERTS}.keystore.pem`,
      },
    },
    'a missing PEM key is refused': {
      environment: { KAFKA_TLS_TYPE: 'PEM' },
      settings: { ...PEM, ...REQUIRED },
      problems: /Cannot read .*keystore\.key/,
    },
  },
})
