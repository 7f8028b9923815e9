import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dynamicBrokerProblem } from './dynamic-config.ts'
import { KERBEROS_RULES, KerberosRules, kerberosRulesProblem } from './kerberos-rules.ts'
import { loadConfig } from './load.ts'

for (const [rules, principal, expected] of [
  ['DEFAULT', 'ann@HOME', 'ann'],
  ['DEFAULT', 'kafka/host@HOME', 'kafka'],
  ['DEFAULT', 'ann', 'ann'],
  ['DEFAULT', 'ann@AWAY', /no rule/],
  ['DEFAULT', 'ann@home', /no rule .* applies to ann@home$/],
  ['RULE:[1:$1]', 'null@HOME', 'null'],
  ['RULE:[01:$1-x]', 'ann@HOME', 'ann-x'],
  ['RULE:[1:$10]', 'ann@HOME', /refers to nothing/],
  ['RULE:[1:$1](nn)', 'ann@HOME', /no rule/],
  ['RULE:[1:$1](an)', 'ann@HOME', /no rule/],
  ['DEFAULT', 'a/b/c@HOME', /more than two components/],
  ['DEFAULT', 'ann\\@away@HOME', /malformed/],
  ['', 'ann@HOME', /no rule/],
  ['RULE:[1:$1@$0](.*@AWAY)s/@.*//, DEFAULT', 'ann@AWAY', 'ann'],
  ['RULE:[1:$1@$0](.*@AWAY)s/@.*//, DEFAULT', 'ann@AWAY.ORG', /no rule/],
  ['RULE:[1:$1-x],DEFAULT', 'ann/host@HOME', 'ann'],
  ['RULE:[2:$2.$1]', 'ann/host@AWAY', 'host.ann'],
  ['RULE:[1:$1]s/n/m/', 'ann@HOME', 'amn'],
  ['RULE:[1:$1]s/n/m/g', 'ann@HOME', 'amm'],
  ['RULE:[1:$1]s/n/m/g/U', 'ann@HOME', 'AMM'],
  ['RULE:[1:$1]s/N/m/L', 'ANN@HOME', 'amn'],
  ['RULE:[1:$1]/L', 'Ann@HOME', 'ann'],
  ['RULE:[1:$1](svc-.*)s/svc-(\\p{Lower}+)/$1\\$/', 'svc-pay@HOME', 'pay$'],
  ['RULE:[1:$1]', '$0$&@HOME', '$0$&'],
  ['RULE:[1:$1@$0],DEFAULT', 'ann@HOME', /contains "\/" or "@"/],
  ['RULE:[1:$2],DEFAULT', 'ann@HOME', /refers to nothing/],
  ['RULE:[1:$x],DEFAULT', 'ann@HOME', /refers to nothing/],
  ['RULE:[1:$1]s/a/$1/', 'ann@HOME', /refers to nothing/],
  ['RULE:[1:$1]s/a/$1/', 'bob@HOME', 'bob'],
] as const) {
  test(`"${rules}" maps ${principal} to ${expected}`, () => {
    const map = (): string => new KerberosRules(rules).userOf(principal, 'HOME')
    if (typeof expected === 'string') assert.equal(map(), expected)
    else assert.throws(map, { name: 'KerberosRuleError', message: expected })
  })
}

test('a broker without a default realm names that as the cause of a rejection', () => {
  assert.throws(() => new KerberosRules('DEFAULT').userOf('ann@HOME', ''), /krb5\.conf has no default_realm/)
})

for (const rules of [
  'default',
  'xRULE:[1:$1]',
  'DEFAULT/L',
  'RULE:[:$1]',
  'RULE:[1:$1]/l',
  'RULE:[1:$1](a(b))',
  'RULE:[1:$1]([a)',
]) {
  test(`"${rules}" is invalid, and is not stored as a dynamic setting`, () => {
    assert.notEqual(kerberosRulesProblem(rules), null)
    const change = { name: KERBEROS_RULES, value: rules, cluster: false }
    assert.match(
      dynamicBrokerProblem(change, loadConfig({ overrides: { listeners: 'PLAINTEXT://127.0.0.1:9092' } }).config)!,
      /^Invalid value/,
    )
  })
}

test('a dynamic change cannot keep the brokers from authenticating to each other', () => {
  const jaas = 'Krb5LoginModule required useKeyTab=true keyTab="/k" principal="kafka/a@HOME";'
  const { config } = loadConfig({
    overrides: {
      listeners: 'SASL_PLAINTEXT://127.0.0.1:9092',
      'inter.broker.listener.name': 'SASL_PLAINTEXT',
      'listener.name.sasl_plaintext.gssapi.sasl.jaas.config': jaas,
    },
  })
  const problemOf = (name: string, value: string) => dynamicBrokerProblem({ name, value, cluster: false }, config)
  assert.match(problemOf(KERBEROS_RULES, 'RULE:[1:$1]')!, /no rule .* applies to kafka\/a@HOME/)
  assert.equal(problemOf(KERBEROS_RULES, 'RULE:[1:$1],DEFAULT'), null)
  assert.match(problemOf('sasl.kerberos.service.name', 'kafak')!, /to each other as kafka\/a@HOME/)
  assert.equal(problemOf('sasl.kerberos.service.name', 'kafka'), null)
})
