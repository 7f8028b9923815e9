/** Defines the `ottla backup` command and its options. program.ts assembles the full command tree. */
import type { Command } from 'commander'
import { parseRate } from '../arguments/arguments.ts'
import { addRestore } from './backup-restore.ts'
import { brokerCommand, brokerGroup, collect, type Runner, wholeUpTo } from './command-options.ts'

const KEEP_MAX = 1_000_000
const PORT_MAX = 65_535

const CREATE_HELP = `
Copies the topics with their settings, the groups' offsets, the schemas, ACLs and quotas of a running cluster, which may also be
Apache Kafka. It needs only read permissions. Later runs copy only what is new, and share the rest by hard links. If a partition
cannot be read, the backup is marked as partial, and the exit code is not 0. In a PATTERN, * matches any text. See
docs/operate/backup.md.`

const SERVE_HELP = `
Starts a read-only broker on 127.0.0.1, with the console and the schema registry, until you press Ctrl-C. Give its address to
"ottla sql" or "ottla consume" with --bootstrap. Meanwhile, every user of this machine can read the backup.`

export function addBackup(program: Command, run: Runner): void {
  const backup = brokerGroup(program, 'backup', 'back up a running cluster, and restore topics (preview)')
  const load = () => import('../commands/backup.ts')
  const offline = (name: string, description: string): Command =>
    backup.command(`${name} <directory>`).description(`${description}; needs no broker`)
  selecting(brokerCommand(backup, 'create <directory>', 'add a backup of the cluster to a directory'))
    .option('--keep <count>', 'afterwards, remove the backups before this many complete ones', wholeUpTo(KEEP_MAX, 1))
    .option('--rate-limit <rate>', 'bytes per second to read at most, such as 50MB', parseRate)
    .option('--full', 'copy everything again, and share no file with earlier backups')
    .option('--json', 'print JSON')
    .addHelpText('after', CREATE_HELP)
    .action((directory, options) => run(async (context) => (await load()).create(context, directory, options)))
  offline('list', 'list the backups in a directory')
    .option('--backup <id>', 'list the topics of this backup')
    .option('--json', 'print JSON')
    .action((directory, options) => run(async (context) => (await load()).list(context, directory, options)))
  offline('verify', 'check every file of the backups against its checksum')
    .option('--backup <id>', 'only this backup')
    .action((directory, options) => run(async (context) => (await load()).verify(context, directory, options)))
  addRestore(
    choosing(brokerCommand(backup, 'restore <directory>', 'restore topics, offsets or schemas from a backup')),
    run,
  )
  choosing(offline('serve', 'serve a backup read-only, to the console and to clients'))
    .option('--port <port>', 'the port (default: a free one)', wholeUpTo(PORT_MAX, 0))
    .addHelpText('after', SERVE_HELP)
    .action((directory, options) => run(async (context) => (await load()).serve(context, directory, options)))
}

function selecting(command: Command): Command {
  return command
    .option('--topic <pattern>', 'only these topics; may be repeated', collect)
    .option('--exclude <pattern>', 'not these topics; may be repeated', collect)
}

function choosing(command: Command): Command {
  return selecting(command).option('--backup <id>', 'the backup (default: the newest one that has the topics)')
}
