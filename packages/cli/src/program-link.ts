/** Owns the command `ottla link` in the tree of commands. program.ts has the others. */
import type { Command } from 'commander'
import { brokerCommand, brokerGroup, collect, type Runner } from './command-options.ts'

const CREATE_HELP = `
A link copies topics of another Kafka cluster to this one: each batch at its own offset, with the settings of its topic and the
offsets of groups. The copies are read-only until "ottla link promote". PATTERN has * for any text; several are separated by commas.
The login for the other cluster has the form of a file for Kafka's clients (--from-config). This cluster stores it.`

const PROMOTE_HELP = `
Stop the producers and consumers of the topics first. The command waits until this cluster equals the source, as "ottla link verify"
compares them, and fails on any difference that --accept does not name. Then open transactions are aborted, and the topics accept
writes. With --now differences are only printed: use it if the source is gone.`

const VERIFY_HELP = `
Reads both clusters now, and compares topics, partitions, settings, start and end offsets, the last batch of each partition, the offsets
of groups, and ACLs and quotas if the link copies them. What the user of the link may not see is reported as unknown. The exit code is 1
if there is a difference. Each one has a name, such as topic:orders, records:orders, group:billing or acls.`

const ACCEPT = [
  '--accept <name>',
  'go on despite this difference; * stands for any text; may be repeated',
  collect,
] as const

export function addLink(program: Command, run: Runner): void {
  const link = brokerGroup(program, 'link', 'copy topics of other Kafka clusters, and move here')
  const load = () => import('./commands/link.ts')
  const loadDescribe = () => import('./commands/link-describe.ts')
  brokerCommand(link, 'create <name>', 'begin to copy topics of another cluster')
    .requiredOption('--from <host:port,...>', 'brokers of the other cluster')
    .requiredOption('--topics <pattern,...>', 'the topics to copy')
    .option('--groups <pattern,...>', 'the groups whose offsets come along', '*')
    .option('--acls', 'copy the access control lists for topics, groups and transactional ids, too')
    .option('--quotas', 'copy the quotas of clients, too')
    .option('--from-config <file>', 'settings for the connection to the other cluster: TLS and login')
    .option(...ACCEPT)
    .addHelpText('after', CREATE_HELP)
    .action((name, options) => run(async (context) => (await load()).create(context, name, options)))
  brokerCommand(link, 'list', 'list the links')
    .option('--json', 'print JSON')
    .action((options) => run(async (context) => (await load()).list(context, options)))
  brokerCommand(link, 'describe <name>', 'show how far the copies are, and what differs from the source')
    .option('--partitions', 'a line for each partition, instead of each topic')
    .option('--json', 'print JSON')
    .action((name, options) => run(async (context) => (await loadDescribe()).describe(context, name, options)))
  brokerCommand(link, 'verify <name>', 'compare this cluster with the source')
    .option('--topic <name>', 'only this topic; may be repeated', collect)
    .option('--records', 'compare the checksums of all batches of the mirrors, too')
    .option(...ACCEPT)
    .option('--json', 'print JSON')
    .addHelpText('after', VERIFY_HELP)
    .action((name, options) => run(async (context) => (await loadDescribe()).verify(context, name, options)))
  brokerCommand(link, 'alter <name>', 'change where a link copies from, with which login, and what')
    .option('--from <host:port,...>', 'brokers of the other cluster')
    .option('--topics <pattern,...>', 'the topics to copy; mirrors that exist stay')
    .option('--groups <pattern,...>', 'the groups whose offsets come along')
    .option('--from-config <file>', 'settings for the connection, in place of all that the link has')
    .action((name, options) => run(async (context) => (await load()).alterLink(context, name, options)))
  brokerCommand(link, 'promote <name>', 'end the copies, and let the topics take records')
    .option('--topic <name>', 'only this topic; may be repeated', collect)
    .option('--now', 'do not wait for the last records of the other cluster')
    .option(...ACCEPT)
    .addHelpText('after', PROMOTE_HELP)
    .action((name, options) =>
      run(async (context) => (await import('./commands/link-promote.ts')).promote(context, name, options)),
    )
  brokerCommand(link, 'delete <name>', 'delete a link whose topics are promoted or deleted').action((name, options) =>
    run(async (context) => (await load()).remove(context, name, options)),
  )
}
