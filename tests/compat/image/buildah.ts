/** Buildah with a storage of its own, which ends with this object. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const BUILD_MS_MAX = 20 * 60_000

export class Buildah implements Disposable {
  readonly #work = new TempDirectory('buildah')
  readonly #env = {
    // Chroot isolation needs no OCI runtime, so it also works inside a container.
    BUILDAH_ISOLATION: 'chroot',
    CONTAINERS_STORAGE_CONF: this.#work.write('storage.conf', [
      '[storage]',
      'driver = "overlay"',
      `graphroot = "${this.#work.of('graph')}"`,
      `runroot = "${this.#work.of('run')}"`,
      '[storage.options.overlay]',
      'skip_mount_home = "true"',
    ]),
  }

  async run(...args: string[]): Promise<string> {
    return (await succeed('buildah', args, { env: this.#env, timeoutMs: BUILD_MS_MAX })).output.toString().trim()
  }

  /** Has container.ts run an image of this storage. */
  test(image: string): void {
    const inside = [join(import.meta.dirname, 'container.ts'), image, mkdtempSync(this.#work.of('container-'))]
    const env = { ...process.env, ...this.#env }
    execFileSync('unshare', ['--mount', '--net', process.execPath, ...inside], { env, stdio: 'inherit' })
  }

  [Symbol.dispose](): void {
    this.#work[Symbol.dispose]()
  }
}
