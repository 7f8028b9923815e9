/** A working directory in which the commands of the manual run as an operator types them, with `ottla` on the PATH. */
import { mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { type Finished, OTTLA, run } from '../../support/processes.ts'
import { storeSettings } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { MECHANISM } from './cluster-files.ts'

type Environment = Readonly<Record<string, string>>

/** The timeout of a script. It only guards against hangs. */
const SCRIPT_MS_MAX = 240_000

export class OperatorShell implements Disposable {
  readonly directory = new TempDirectory('operator')
  readonly #ca: CertificateAuthority

  constructor(ca: CertificateAuthority) {
    this.#ca = ca
    mkdirSync(this.directory.of('bin'))
    symlinkSync(realpathSync(OTTLA), this.directory.of('bin', 'ottla'))
  }

  /** Writes the client settings `NAME.properties`. */
  writeLogin(name: string, { username, password }: { username: string; password: string }): void {
    const module = 'org.apache.kafka.common.security.scram.ScramLoginModule'
    this.directory.write(`${name}.properties`, [
      'security.protocol=sasl_ssl',
      `sasl.mechanism=${MECHANISM}`,
      `sasl.jaas.config=${module} required username="${username}" password="${password}";`,
      ...storeSettings({ trustStore: this.#ca.cert }),
    ])
  }

  /** Runs the script until a command fails. */
  async run(script: string, environment: Environment = {}): Promise<Finished> {
    const env = { PATH: `${this.directory.of('bin')}:${process.env['PATH']}`, ...environment }
    const options = { cwd: this.directory.path, env, timeoutMs: SCRIPT_MS_MAX }
    return await run('bash', ['-e', '-o', 'pipefail', '-c', script], options)
  }

  /** Returns the script's output, including errors. Rejects if a command fails. */
  async succeed(script: string, environment: Environment = {}): Promise<string> {
    const { exitCode, output, errors } = await this.run(script, environment)
    if (exitCode !== 0) throw new Error(`Exit code ${exitCode} of\n${script}\n${output}${errors}`)
    return `${output}${errors}`
  }

  [Symbol.dispose](): void {
    this.directory[Symbol.dispose]()
  }
}
