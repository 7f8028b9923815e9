/** DescribeUserScramCredentials (50) and AlterUserScramCredentials (51). Each scenario removes its users. */
import { DescribeUserScramCredentials } from '@ottla/protocol/apis/50-describe-user-scram-credentials.ts'
import { AlterUserScramCredentials } from '@ottla/protocol/apis/51-alter-user-scram-credentials.ts'
import { call, type RequestStep, type Scenario, scenario } from '../scenario.ts'

type Credential = readonly [user: string, mechanism: number, iterations?: number]

/** An AlterUserScramCredentials request. An entry without an iteration count deletes the credential. */
const alter = (...credentials: readonly Credential[]): RequestStep =>
  call(AlterUserScramCredentials, () => ({
    deletions: credentials.flatMap(([name, mechanism, iterations]) =>
      iterations === undefined ? [{ name, mechanism }] : [],
    ),
    upsertions: credentials.flatMap(([name, mechanism, iterations]) =>
      iterations === undefined
        ? []
        : [{ name, mechanism, iterations, salt: Buffer.from('salt'), saltedPassword: Buffer.alloc(32, 1) }],
    ),
  }))

const describe = (...users: readonly string[]): RequestStep =>
  call(DescribeUserScramCredentials, () => ({ users: users.length === 0 ? null : users.map((name) => ({ name })) }))

export const SCRAM_CREDENTIALS: readonly Scenario[] = [
  scenario(DescribeUserScramCredentials, 'users with and without credentials', {
    covers: ['15.6'],
    steps: [
      ...[describe(), alter(['a', 1, 4096]), alter(['a', 2, 16_384]), describe(), describe('a'), describe('b')],
      ...[describe('a', 'b'), describe('a', 'a'), describe(''), alter(['a', 1]), alter(['a', 2]), describe('a')],
    ],
  }),
  scenario(AlterUserScramCredentials, 'credentials that can be, and cannot', {
    covers: ['15.6'],
    steps: [
      ...[alter(['a', 1, 4096]), alter(['a', 1, 5000]), alter(['a', 1]), alter(['a', 1]), alter()],
      ...[alter(['a', 1, 4095]), alter(['a', 1, 16_385]), alter(['a', 3, 4096]), alter(['a', 0]), alter(['', 1, 4096])],
      ...[alter(['a', 1, 4096], ['a', 2, 4096]), alter(['a', 1, 4096], ['a', 2]), alter(['', 1], ['', 2])],
    ],
  }),
]
