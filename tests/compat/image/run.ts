/**
 * Builds deploy/Dockerfile with Buildah, from a clone of the last commit that is checked out as on Windows, and has
 * container.ts run the image. It needs no image registry: the base is a Debian system from
 * `debootstrap --variant=minbase`, with this machine's Node and npm.
 *
 *   run.ts DEBIAN_DIRECTORY
 */
import { dirname, resolve } from 'node:path'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { Buildah } from './buildah.ts'

const [BASE, IMAGE] = ['localhost/node', 'localhost/ottla']
const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

const [debian] = process.argv.slice(2)
const npm = process.env['npm_execpath']
if (debian === undefined || npm === undefined) throw new Error('Usage: npm run interop -- image DEBIAN_DIRECTORY')

using work = new TempDirectory('image')
using buildah = new Buildah()

/** Builds a stand-in for the official Node image. */
async function buildBase(root: string, npmDirectory: string): Promise<void> {
  const container = await buildah.run('from', 'scratch')
  const libatomic = /\/\S+\/libatomic\.so\.1/.exec((await succeed('ldd', [process.execPath])).output.toString()) ?? []
  await buildah.run('copy', container, root, '/')
  await buildah.run('copy', container, process.execPath, '/usr/local/bin/node')
  await buildah.run('copy', container, npmDirectory, '/usr/local/lib/node_modules/npm')
  for (const path of [CERTIFICATES, ...libatomic]) await buildah.run('copy', container, path, path)
  await buildah.run('run', container, 'ln', '-s', '../lib/node_modules/npm/bin/npm-cli.js', '/usr/local/bin/npm')
  const variables = ['PATH=/usr/local/bin:/usr/bin:/bin', `NODE_EXTRA_CA_CERTS=${CERTIFICATES}`]
  await buildah.run('config', ...variables.flatMap((variable) => ['--env', variable]), container)
  await buildah.run('commit', '--rm', container, BASE)
}

await buildBase(resolve(debian), dirname(dirname(npm)))
await succeed('git', ['clone', '--config', 'core.autocrlf=true', REPOSITORY, work.of('clone')])
// Only Docker's format has a health check.
const options = ['--format', 'docker', '--pull-never', '--build-arg', `BASE=${BASE}`, '--tag', IMAGE]
await buildah.run('build', ...options, '--file', work.of('clone/deploy/Dockerfile'), work.of('clone'))
console.log(`Built ${IMAGE}`)
buildah.test(IMAGE)
