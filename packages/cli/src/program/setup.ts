/** Defines the `ottla setup` command and its options. program.ts assembles the full command tree. */
import { type Command, Option } from 'commander'
import { collect, type Runner } from './command-options.ts'

const CREATE_HELP = `
DIRECTORY gets a certificate authority, admin.properties for your own commands, and a file HOST.host for each host.
Install that file on its host with "ottla setup install". Keep the directory, and keep it secret.
No file is overwritten: --renew moves the earlier host files to DIRECTORY/replaced. See docs/operate/production.md.`

const INSTALL_HELP = `
Checks the host, writes the certificates and settings, and starts etcd and the broker. It needs root and systemd.
On an installed host, it only renews the certificates, if FILE has newer ones. It never deletes data.
FILE may be - for standard input. See docs/operate/production.md.`

export function addSetup(program: Command, run: Runner): void {
  const setup = program.command('setup').description('set up a cluster with TLS and users on your own machines')
  const ofNewCluster = (flags: string, text: string) => new Option(flags, text).conflicts(['addHosts', 'renew'])
  setup
    .command('create <directory>')
    .description('create the certificates, passwords and settings of a cluster, on your own machine')
    .addOption(ofNewCluster('--hosts <host,...>', 'the names or IPv4 addresses of at least three hosts'))
    .option('--racks <rack,...>', 'the rack or zone of each host, in the same order')
    .addOption(ofNewCluster('--postgres <url>', 'store the metadata in PostgreSQL; the files in the URL are local'))
    .option('--certificates <directory>', "use your own CA's ca.pem, and HOST.pem or HOST.crt and HOST.key")
    .addOption(ofNewCluster('--set <name=value>', 'further broker setting; may be repeated').argParser(collect))
    .option('--add-hosts <host,...>', 'add hosts to the cluster in the directory')
    .addOption(new Option('--renew', 'give all hosts new certificates').conflicts(['addHosts', 'racks']))
    .addHelpText('after', CREATE_HELP)
    .action((directory, options) =>
      run(async (context) => (await import('../commands/setup-create.ts')).create(context, directory, options)),
    )
  setup
    .command('install <file>')
    .description('install a host file on this machine, and start the broker')
    .option('--replace', 'take the place of a dead machine, also in etcd, and wait until all replicas are in sync')
    .option('--dry-run', 'only check the host, and show the files without their secrets')
    .addOption(new Option('--root <directory>', 'only write the files, below this directory').conflicts('replace'))
    .addHelpText('after', INSTALL_HELP)
    .action((file, options) =>
      run(async (context) => (await import('../commands/setup-install.ts')).install(context, file, options)),
    )
}
