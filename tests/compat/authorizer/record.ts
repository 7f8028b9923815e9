/**
 * Re-records the decisions of Kafka's authorizer: `npm run record -- authorizer`. Needs Java and, the first
 * time, Maven.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kafkaJars } from '../../support/apache-kafka.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { rounds } from './random-requests.ts'

/** Converts a name such as transactionalId to its Java form, TRANSACTIONAL_ID. */
const inJava = (name: string): string => name.replace(/[A-Z]/g, '_$&').toUpperCase()

const inputs = rounds().map(({ acls, superUsers, allowsUnlisted, questions }) => ({
  superUsers: superUsers.join(';'),
  allowsUnlisted,
  acls: acls.map(({ principal, host, ...acl }) => ({
    principal,
    host,
    type: inJava(acl.resourceType),
    name: acl.resourceName,
    pattern: inJava(acl.patternType),
    operation: inJava(acl.operation),
    permission: inJava(acl.permission),
  })),
  questions: questions.map(({ client, type, name, operation }) => ({
    principal: client.principal,
    address: client.address,
    type: inJava(type),
    name,
    operation: inJava(operation),
  })),
}))
using directory = new TempDirectory('authorizer')
const file = directory.write('rounds.json', [JSON.stringify(inputs)])
const javaArgs = ['-Xmx256M', '-cp', join(await kafkaJars(), '*'), join(import.meta.dirname, 'Answers.java'), file]
writeFileSync(new URL('answers.txt', import.meta.url), (await succeed('java', javaArgs)).output)
