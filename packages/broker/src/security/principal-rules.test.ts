import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JavaPatternError } from '@ottla/base'
import { subjectName } from './distinguished-name.ts'
import { PrincipalRuleError, PrincipalRules } from './principal-rules.ts'

/** Encodes a DER value. Supports only lengths below 128. */
function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  return Buffer.concat([Buffer.from([tag, content.length]), content])
}

/** Common names as Java's X500Principal.getName formats them. Old CAs use string types other than UTF-8. */
for (const [kind, tag, bytes, name] of [
  ['BMPString', 0x1e, Buffer.from('\0a\0b'), 'CN=\\00a\\00b'],
  ['TeletexString', 0x14, Buffer.from('Jörg', 'latin1'), 'CN=J\ufffdrg'],
  ['UniversalString', 0x1c, Buffer.from('\0\0\0a'), 'CN=#1c0400000061'],
] as const) {
  test(`a ${kind} is formatted as in Java`, () => {
    const identifier = der(6, Buffer.from([0x55, 4, 3]))
    const subject = der(0x30, der(0x31, der(0x30, identifier, der(tag, bytes))))
    const [version, number, empty] = [der(0xa0), der(2, Buffer.of(1)), der(0x30)]
    const certificate = der(0x30, der(0x30, version, number, empty, empty, empty, subject))
    assert.equal(subjectName(certificate), name)
  })
}

const NAME = 'CN=kafka1,OU=Server,O=Acme'

for (const [rules, name] of [
  ['DEFAULT', NAME],
  ['RULE:^CN=(.*?),OU=Client.*$/$1/, RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L,DEFAULT', 'kafka1@server'],
  ['RULE:^CN=(.*?),.*$/$1/U', 'KAFKA1'],
  ['RULE:CN=(\\w+),.*/$12 \\$3 a\\/b/', 'kafka12 $3 a/b'],
  ['RULE:^CN=other$/x/', null],
  ['RULE:^CN=(.*?),.*$/$1@$2$34/,DEFAULT', 'kafka1@$2$34'],
  ['RULE:^CN=.*$/$1/,DEFAULT', null],
  ['RULE:^CN=.*$/$0/', NAME],
  ['RULE:^CN=(.*)$/$/', null],
  ['RULE:^CN=(.*)$/\\$2/', '$2'],
  ['RULE:CN=kafka1/x/', null],
  ['', null],
  [', RULE:x/y/,, DEFAULT,', NAME],
  ['RULE:^CN=(.*?),OU=(.*?),.*$/$2/', 'Server'],
  ['RULE:^CN=(.*?),.*$/first/ , RULE:.*/second/', 'first'],
  ['RULE:^CN=(x)?(.*?),.*$/$1$2/', 'kafka1'],
  ['RULE:^(C)(N)(=)(k)(a)(f)(k)(a)(1)(,)(O).*$/$11 $12 $10 $112/', 'O C2 , O2'],
  ['RULE:^CN=(.*)$/$\\a1/', null],
  ['RULE:^CN=(.*)$/$\\$1/', null],
  [`RULE:^CN=(?<ab>.*)$/\${a\\-b}/`, null],
  ['RULE:^CN=(.*?),.*$/<$0>/', `<${NAME}>`],
  // As in Java, every match is replaced, and `.*` also matches the empty string at the end.
  ['RULE:.*/x/', 'xx'],
  [`RULE:^CN=(?<host>\\w+),.*$/\${other}/,DEFAULT`, null],
  [`RULE:^CN=(\\w+),.*$/\${host}/`, null],
  [`RULE:^CN=(\\w+),.*$/\${constructor}/`, null],
  [`RULE:^CN=(?<zone>x)?(?<host>\\w+),.*$/\${zone}\${host}/`, 'kafka1'],
  // These rules use Java-specific regular expression syntax.
  ['RULE:^(?i)cn=(.*?),ou=server.*$/$1/', 'kafka1'],
  ['RULE:^CN=(\\p{Alnum}+),OU=([\\p{L}-]+),.*$/$1 $2/', 'kafka1 Server'],
  ['RULE:^CN=([\\p{Lower}\\p{Digit}]+),.*$/$1/', 'kafka1'],
  ['RULE:^CN=([a-z]*+)\\d,OU=(\\w++),.*$/$1 $2/', 'kafka Server'],
  ['RULE:^CN=([^,]{2,}+),.*$/$1/', 'kafka1'],
  ['RULE:^CN=(.*+),OU=.*$/$1/', null],
  ['RULE:^CN=(\\w++)1,.*$/$1/', null],
  ['RULE:\\ACN=(.*?),.*\\z/$1/', 'kafka1'],
  ['RULE:^CN=\\Qkafka1\\E,.*$/a/', 'a'],
  ['RULE:^CN=([\\p{Graph}&&[^,]]+),.*$/$1/', 'kafka1'],
  [`RULE:^CN=(?<host>\\w+),.*$/\${host}/`, 'kafka1'],
] as const) {
  test(`${rules === '' ? 'no rule' : rules} maps the principal to ${name}`, () =>
    assert.equal(new PrincipalRules(rules).nameOf(NAME), name))
}

for (const rules of ['RULE:a/b', 'xDEFAULT', 'RULE:a/b/X', 'DEFAULT;DEFAULT', 'RULE:(/b/', 'RULE:\\Ga/b/']) {
  test(`${rules} is rejected`, () => assert.throws(() => new PrincipalRules(rules), PrincipalRuleError))
}

test('an invalid pattern is reported with its cause', () => {
  const isExplained = (error: Error) => error.name === 'PrincipalRuleError' && error.cause instanceof JavaPatternError
  assert.throws(() => new PrincipalRules('RULE:(/b/'), isExplained)
})
