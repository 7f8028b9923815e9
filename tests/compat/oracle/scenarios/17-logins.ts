/**
 * SaslHandshake (17) and SaslAuthenticate (36): successful and failed authentication with each mechanism, each on its
 * own connection. A subsequent request shows whether the broker accepted the client.
 */
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { SaslHandshake } from '@ottla/protocol/apis/17-sasl-handshake.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { SaslAuthenticate } from '@ottla/protocol/apis/36-sasl-authenticate.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { SCRAM_CODES, ScramClient, type ScramMechanism, saltedPassword } from '@ottla/protocol/sasl'
import { requestBytes } from '../requests.ts'
import { type At, call, type RawStep, type RequestStep, raw, type Scenario, scenario } from '../scenario.ts'

const COVERS = { covers: ['15.14'], profile: 'logins' } as const

export const handshake = (on: string, mechanism = 'PLAIN'): RequestStep =>
  call(SaslHandshake, { mechanism }, { on, version: 1 })
const say = (on: string, text: string | ((at: At) => string)): RequestStep =>
  call(SaslAuthenticate, (at) => ({ authBytes: Buffer.from(typeof text === 'string' ? text : text(at)) }), { on })
const served = (on: string): RequestStep => call(ListGroups, {}, { on })

/** Authenticates as a predefined user, whose password is the same as the username. */
export const logIn = (on: string, user = 'ann'): readonly RequestStep[] => [
  handshake(on),
  call(SaslAuthenticate, { authBytes: Buffer.from(`\0${user}\0${user}`) }, { on, version: 2 }),
]

const plain = (on: string, text: string): readonly RequestStep[] => [handshake(on), say(on, text), served(on)]

/**
 * Tokens from an identity provider whose public key is in provider-keys.json. The private key was discarded: to change
 * a token, regenerate the key and all tokens (the broker's identity-provider.ts). The valid token expires in 2100.
 */
const TOKENS = {
  good: 'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJrYWZrYSIsImlzcyI6Im9yYWNsZSIsImlhdCI6MTcwMDAwMDAwMCwiZXhwIjo0MTAyNDQ0ODAwfQ.gEAfcHUpu9KBVIXGE6S1Oe2j9Vp58Ij4bmXAloX9t-jiQdy4CZIC-qpUuXk5alsOsalelzW0k07EOae4IW4pdw',
  expired:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJrYWZrYSIsImlzcyI6Im9yYWNsZSIsImlhdCI6MTcwMDAwMDAwMCwiZXhwIjoxNzAwMDAwMDYwfQ.4sTzVEeOiV7jY0fgKT6yEd76_8mSiC5Ja3pT0lHKzyRIbQsDlxK2Mf9oE7_lPopSrZeVjbatFabioLbcUc9-dg',
  forOthers:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJ3ZWIiLCJpc3MiOiJvcmFjbGUiLCJpYXQiOjE3MDAwMDAwMDAsImV4cCI6NDEwMjQ0NDgwMH0.SaCI7tQN5Jp6_UI1Io2yVv-2A2zl69kX6Lkda4KAm_f0FrAKA4yGCILSSXxMO6xSHz4Z0flVN9R1rLuQ7oRp_g',
  ofOthers:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJrYWZrYSIsImlzcyI6ImVsc2UiLCJpYXQiOjE3MDAwMDAwMDAsImV4cCI6NDEwMjQ0NDgwMH0.T-zTWvECjZqW--SyGWpOKaMv5bwwf7lCPzilZPi62XVSPx7e-9PqAsnL_LxUVkzqEhoT548PkL-cHv2W6Dcz7g',
  withoutName:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiIgIiwiYXVkIjoia2Fma2EiLCJpc3MiOiJvcmFjbGUiLCJpYXQiOjE3MDAwMDAwMDAsImV4cCI6NDEwMjQ0NDgwMH0.wYYwMSdEI8CH_idnF8bhUlSkrIL2vjAsIFMNJbiEAvtD2cJW7q5f6LUaA0L2pJMH-49CooTCk6XgOSV9Tid-gQ',
  withoutStart:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJrYWZrYSIsImlzcyI6Im9yYWNsZSIsImV4cCI6NDEwMjQ0NDgwMH0.l83Q-b1-z3TgtBHXXUKUkKV6YHV00bcDVVX2pqjsMLLk-WqpmK63noadr0aYQnNZkkRXhFbMhrS4eQMH5T4_lw',
  forged:
    'eyJhbGciOiJFUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6Im9yYWNsZSJ9.eyJzdWIiOiJhbm4iLCJhdWQiOiJrYWZrYSIsImlzcyI6Im9yYWNsZSIsImlhdCI6MTcwMDAwMDAwMCwiZXhwIjo0MTAyNDQ0ODAwfQ.f-QS0-cJXgXToz2sZFr7qxb2hWZVqTI1GtXu_JR-ExGmoKh2tHYBlvw4U1VSPnhcMyp5hrPSkXYbOwHQ3UXD3w',
} as const

/** Sends a raw SASL token. After a version 0 handshake, tokens have no request header. */
const token = (on: string, text: string): RawStep => {
  const authBytes = Buffer.from(text)
  return raw(
    (at) => {
      const size = Buffer.alloc(4)
      size.writeInt32BE(authBytes.length)
      if (at.version === 0) return Buffer.concat([size, authBytes])
      return requestBytes(
        { api: SaslAuthenticate, version: 0, correlationId: 9, clientId: 'x', value: { authBytes } },
        at,
      )
    },
    { on },
  )
}

const HANDSHAKES: readonly Scenario[] = [
  scenario(SaslHandshake, 'logins with and without headers', {
    ...COVERS,
    steps: [
      call(ApiVersions, {}, { on: 'good', version: 0 }),
      call(SaslHandshake, { mechanism: 'PLAIN' }, { on: 'good' }),
      ...[token('good', '\0ann\0ann'), served('good'), call(SaslHandshake, { mechanism: 'PLAIN' }, { on: 'good' })],
      served('good'),
      call(SaslHandshake, { mechanism: 'PLAIN' }, { on: 'bad' }),
      ...[token('bad', '\0ann\0bob'), served('bad')],
    ],
  }),
  scenario(SaslHandshake, 'several questions for versions before a login', {
    ...COVERS,
    steps: [
      // Client software names may contain only letters, digits, dots and dashes.
      call(ApiVersions, { clientSoftwareName: '?', clientSoftwareVersion: '1' }, { on: 'bad first', version: 3 }),
      call(ApiVersions, {}, { on: 'bad first', version: 0 }),
      ...[
        call(SaslHandshake, { mechanism: 'PLAIN' }, { on: 'bad first' }),
        token('bad first', '\0ann\0ann'),
        served('bad first'),
      ],
      call(ApiVersions, {}, { on: 'twice', version: 0 }),
      call(ApiVersions, {}, { on: 'twice', version: 0 }),
    ],
  }),
  scenario(SaslHandshake, 'unknown mechanisms', {
    ...COVERS,
    steps: ['GSSAPI', '', 'plain'].flatMap((mechanism, i) => [
      call(SaslHandshake, { mechanism }, { on: `${i}` }),
      served(`${i}`),
    ]),
  }),
]

const ORDER = scenario(SaslAuthenticate, 'requests in the wrong order', {
  ...COVERS,
  steps: [
    ...[served('none'), say('no handshake', '\0ann\0ann')],
    ...[handshake('other'), served('other'), served('other')],
    ...[handshake('twice'), handshake('twice'), served('twice')],
    ...[handshake('versions'), call(ApiVersions, {}, { on: 'versions', version: 0 }), served('versions')],
    ...[...logIn('after'), say('after', '\0ann\0ann'), handshake('after'), served('after')],
  ],
})

const PLAIN = scenario(SaslAuthenticate, 'PLAIN', {
  ...COVERS,
  steps: [
    ...plain('good', '\0ann\0ann'),
    ...plain('for itself', 'ann\0ann\0ann'),
    ...plain('for another', 'bob\0ann\0ann'),
    ...plain('wrong password', '\0ann\0bob'),
    ...plain('unknown user', '\0cid\0cid'),
    ...plain('no password', '\0ann\0'),
    ...plain('no user', '\0\0ann'),
    ...plain('two parts', 'ann\0ann'),
    ...plain('nothing', ''),
  ],
})

const NONCE = 'nonce-of-the-client'
const SALT = Buffer.from('salt')
const ITERATIONS = 4096

/** Creates the user `eve`, whose password is `right`. */
function createEve(mechanism: ScramMechanism): readonly RequestStep[] {
  const salted = saltedPassword(mechanism, { password: 'right', salt: SALT, iterations: ITERATIONS })
  const credential = { name: 'eve', mechanism: SCRAM_CODES[mechanism], iterations: ITERATIONS }
  const upsertions = [{ ...credential, salt: SALT, saltedPassword: salted }]
  return [...logIn('root'), call(AlterUserScramCredentials, { deletions: [], upsertions }, { on: 'root' })]
}

interface Scram {
  readonly mechanism: ScramMechanism
  readonly username?: string
  readonly password?: string
  /** Modifies the client's final SCRAM message. */
  readonly change?: (message: string) => string
}

function byScram(
  on: string,
  { mechanism, username = 'eve', password = 'right', change = (message) => message }: Scram,
) {
  const client = (): ScramClient => new ScramClient(mechanism, { username, password, nonce: NONCE })
  const last = (at: At): string => {
    const begun = at.lastSaslMessage()
    return begun.startsWith(`r=${NONCE}`) ? change(client().final(begun)) : 'nothing to answer'
  }
  return [handshake(on, mechanism), say(on, client().first()), say(on, last), served(on)]
}

const SCRAM = (['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const).map((mechanism) =>
  scenario(SaslAuthenticate, mechanism, {
    ...COVERS,
    steps: [
      ...createEve(mechanism),
      ...byScram('good', { mechanism }),
      ...byScram('wrong password', { mechanism, password: 'wrong' }),
      ...byScram('unknown user', { mechanism, username: 'cid' }),
      ...byScram('other nonce', { mechanism, change: (message) => message.replace('r=nonce', 'r=Nonce') }),
      ...byScram('no proof', { mechanism, change: (message) => message.replace(/,p=.*/, '') }),
      ...[handshake('bound', mechanism), say('bound', `p=tls-unique,,n=eve,r=${NONCE}`), served('bound')],
      ...[handshake('for another', mechanism), say('for another', `n,a=ann,n=eve,r=${NONCE}`), served('for another')],
      ...[handshake('no SCRAM', mechanism), say('no SCRAM', '\0ann\0ann'), served('no SCRAM')],
    ],
  }),
)

const TIMED: ScramMechanism = 'SCRAM-SHA-512'

const AGAIN = scenario(SaslAuthenticate, 'logins on an open connection', {
  ...COVERS,
  steps: [
    ...createEve(TIMED),
    ...byScram('same', { mechanism: TIMED }),
    ...byScram('same', { mechanism: TIMED }),
    // Reauthenticate within a second of the previous authentication.
    ...[handshake('same', TIMED), served('same')],
    ...byScram('other mechanism', { mechanism: TIMED }),
    ...[handshake('other mechanism'), say('other mechanism', '\0ann\0ann'), served('other mechanism')],
    ...byScram('wrong password', { mechanism: TIMED }),
    ...byScram('wrong password', { mechanism: TIMED, password: 'wrong' }),
    ...byScram('between', { mechanism: TIMED }),
    ...[handshake('between', TIMED), served('between'), served('between')],
  ],
})

const show = (on: string, shown: string, { begin = 'n,,', more = '' } = {}): readonly RequestStep[] => [
  handshake(on, 'OAUTHBEARER'),
  say(on, `${begin}\x01auth=Bearer ${shown}\x01${more}\x01`),
]

const OAUTH = scenario(SaslAuthenticate, 'OAUTHBEARER', {
  ...COVERS,
  steps: [
    ...[...show('good', TOKENS.good), served('good')],
    ...[...show('for itself', TOKENS.good, { begin: 'n,a=ann,', more: 'traceId=1\x01' }), served('for itself')],
    ...[...show('for another', TOKENS.good, { begin: 'n,a=bob,' }), served('for another')],
    ...(['expired', 'forOthers', 'ofOthers', 'withoutName', 'withoutStart', 'forged'] as const).flatMap((name) => [
      ...show(name, TOKENS[name]),
      say(name, '\x01'),
      served(name),
    ]),
    ...[...show('no answer', TOKENS.expired), served('no answer')],
    ...[
      ...show('second try', TOKENS.expired),
      say('second try', `n,,\x01auth=Bearer ${TOKENS.good}\x01\x01`),
      served('second try'),
    ],
    ...[...show('unsigned', `${TOKENS.good.slice(0, TOKENS.good.lastIndexOf('.'))}.`), say('unsigned', '\x01')],
    ...[...show('bad extension', TOKENS.good, { more: 'a1=b\x01' }), served('bad extension')],
    ...[handshake('no token', 'OAUTHBEARER'), say('no token', 'n,,\x01\x01'), served('no token')],
  ],
})

export const LOGINS: readonly Scenario[] = [...HANDSHAKES, ORDER, PLAIN, ...SCRAM, AGAIN, OAUTH]
