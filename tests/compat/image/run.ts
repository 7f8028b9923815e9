/**
 * Builds deploy/Dockerfile with Buildah, from a clone of the last commit that is checked out as on Windows, and has
 * container.ts run the image. It needs no image registry: the base is a Debian system from
 * `debootstrap --variant=minbase`, with this machine's Node and npm.
 *
 *   run.ts DEBIAN_DIRECTORY
 */
import { spawnSync } from 'node:child_process'
import { dirname, join, resolve } from 'node:path'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const BUILD_MS_MAX = 20 * 60_000
const [BASE, IMAGE] = ['localhost/node', 'localhost/ottla']
const CERTIFICATES = '/etc/ssl/certs/ca-certificates.crt'

const [debian] = process.argv.slice(2)
const npm = process.env['npm_execpath']
if (debian === undefined || npm === undefined) throw new Error('Usage: npm run interop -- image DEBIAN_DIRECTORY')

using work = new TempDirectory('image')
// Buildah gets its own storage. Chroot isolation needs no OCI runtime, so it also works inside a container.
const env = {
  BUILDAH_ISOLATION: 'chroot',
  CONTAINERS_STORAGE_CONF: work.write('storage.conf', [
    ...['[storage]', 'driver = "overlay"', `graphroot = "${work.of('graph')}"`, `runroot = "${work.of('run')}"`],
    ...['[storage.options.overlay]', 'skip_mount_home = "true"'],
  ]),
}

async function buildah(...args: string[]): Promise<string> {
  return (await succeed('buildah', args, { env, timeoutMs: BUILD_MS_MAX })).output.toString().trim()
}

/** Builds a stand-in for the official Node image. */
async function buildBase(root: string, npmDirectory: string): Promise<void> {
  const container = await buildah('from', 'scratch')
  const libatomic = /\/\S+\/libatomic\.so\.1/.exec((await succeed('ldd', [process.execPath])).output.toString()) ?? []
  await buildah('copy', container, root, '/')
  await buildah('copy', container, process.execPath, '/usr/local/bin/node')
  await buildah('copy', container, npmDirectory, '/usr/local/lib/node_modules/npm')
  for (const path of [CERTIFICATES, ...libatomic]) await buildah('copy', container, path, path)
  await buildah('run', container, 'ln', '-s', '../lib/node_modules/npm/bin/npm-cli.js', '/usr/local/bin/npm')
  const variables = ['PATH=/usr/local/bin:/usr/bin:/bin', `NODE_EXTRA_CA_CERTS=${CERTIFICATES}`]
  await buildah('config', ...variables.flatMap((variable) => ['--env', variable]), container)
  await buildah('commit', '--rm', container, BASE)
}

await buildBase(resolve(debian), dirname(dirname(npm)))
await succeed('git', ['clone', '--config', 'core.autocrlf=true', REPOSITORY, work.of('clone')])
// Only Docker's format has a health check.
const options = ['--format', 'docker', '--pull-never', '--build-arg', `BASE=${BASE}`, '--tag', IMAGE]
await buildah('build', ...options, '--file', work.of('clone/deploy/Dockerfile'), work.of('clone'))
console.log(`Built ${IMAGE}`)
const inside = [process.execPath, join(import.meta.dirname, 'container.ts'), IMAGE, work.path]
const { status } = spawnSync('unshare', ['--mount', '--net', ...inside], {
  env: { ...process.env, ...env },
  stdio: 'inherit',
})
process.exitCode = status ?? 1
