/**
 * `npm run pack:kafkajs [-- DIRECTORY]` builds the adapter and writes its two packed files, by default into the
 * repository's root.
 *
 * They differ only in package.json. Tracers recognize kafkajs by the name of its folder, which pnpm takes from the
 * package's own name. So the second file has the name `kafkajs`. That name belongs to another project, so this file is
 * private, and npm refuses to publish it.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const HERE = import.meta.dirname
const destination = resolve(process.argv[2] ?? '.')

/** Prints the name of the packed file. */
function pack(folder: string): void {
  const args = ['pack', '--silent', '--pack-destination', destination]
  execFileSync('npm', args, { cwd: folder, stdio: 'inherit', shell: process.platform === 'win32' })
}

pack(HERE)
const copy = mkdtempSync(join(tmpdir(), 'ottla-kafkajs-'))
try {
  const { scripts: _, ...manifest } = JSON.parse(readFileSync(join(HERE, 'package.json'), 'utf8'))
  cpSync(HERE, copy, { recursive: true })
  writeFileSync(join(copy, 'package.json'), JSON.stringify({ ...manifest, name: 'kafkajs', private: true }, null, 2))
  pack(copy)
} finally {
  rmSync(copy, { recursive: true })
}
