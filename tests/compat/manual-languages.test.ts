/** Runs the manual's code blocks in languages other than TypeScript, if their compilers are installed. Each starts a broker. */
import assert from 'node:assert/strict'
import { symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { manualBlocks } from '../support/manual-blocks.ts'
import { OTTLA, run, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

interface Language {
  /** A command that succeeds if the language's toolchain is installed. */
  readonly probe: readonly [string, ...string[]]
  readonly command: readonly [string, ...string[]]
  /**
   * Wraps the code block in a complete program that prints the variable `bootstrap`. The command line ends with the program's file name.
   */
  readonly program: (code: string) => string
}

const LANGUAGES: Readonly<Record<string, Language>> = {
  python: { probe: ['python3', '-V'], command: ['python3', 'main.py'], program: (code) => `${code}\nprint(bootstrap)` },
  java: {
    probe: ['javac', '-version'],
    command: ['java', 'Main.java'],
    program: (code) => `import java.nio.file.*;
      class Main { public static void main(String[] args) throws Exception { ${code} System.out.println(bootstrap); } }`,
  },
  go: {
    probe: ['go', 'version'],
    command: ['go', 'test', '-v', '-vet=off', 'main_test.go'],
    program: (code) => `package main
      import ("bufio"; "os/exec"; "strings"; "testing")
      func TestBlock(t *testing.T) {\n${code}\nt.Log(bootstrap) }`,
  },
}

for (const { place, language, code } of manualBlocks().filter((block) => Object.hasOwn(LANGUAGES, block.language))) {
  test(`the example at ${place} runs to completion`, async (t) => {
    const { probe, command, program } = LANGUAGES[language]!
    if ((await run(probe[0], probe.slice(1)).catch(() => null))?.exitCode !== 0)
      return t.skip(`${probe[0]} is not installed`)
    using user = new TempDirectory('manual')
    symlinkSync(OTTLA, user.of('ottla'))
    writeFileSync(user.of(command.at(-1)!), program(code))
    const env = {
      PATH: `${user.path}:${dirname(process.execPath)}:${process.env['PATH']}`,
      JAVA_TOOL_OPTIONS: `-Djava.io.tmpdir=${user.path}`,
    }
    const { output } = await succeed(command[0], command.slice(1), { cwd: user.path, env })
    assert.match(output.toString(), /127\.0\.0\.1:\d+$/m)
  })
}
