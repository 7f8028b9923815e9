/**
 * Runs the manual's programs in Python, Java and Go: its tests, each of which starts a broker, and its applications.
 * Those in Java and Go are skipped unless their tools and libraries are installed.
 */
import assert from 'node:assert/strict'
import { copyFileSync, globSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { TestCluster } from '@ottla/testing'
import { kafkaJars, kafkaObstacle } from '../support/apache-kafka.ts'
import { Child } from '../support/child.ts'
import { needs } from '../support/debian.ts'
import { manualBlocks } from '../support/manual-blocks.ts'
import { OTTLA, PYTHON, REPOSITORY, run, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

interface Language {
  /** The options of the test, which skip it if a tool is missing. */
  readonly tools: { skip?: string }
  readonly file: string
  /** Further tests, by file name. */
  readonly beside?: Readonly<Record<string, string>>
  readonly command: string
  readonly passed: RegExp
}

const JUNIT_JARS =
  '/usr/share/java/{junit-jupiter-{api,engine},junit-platform-*[a-z],opentest4j*,apiguardian-api,picocli}.jar'

/**
 * The manual leaves the client for Java and Go to the reader, so these tests use the command line at the address that
 * it yields.
 */
const ROUND_TRIP = 'echo books | ottla produce orders --partition 2 -b $0 && ottla consume orders -b $0'

const JAVA_RECORD = `
class RecordTest extends OrdersTest {
  @org.junit.jupiter.api.Test
  void storesARecord() throws Exception {
    Process client = new ProcessBuilder("sh", "-c", "${ROUND_TRIP}", bootstrap).redirectErrorStream(true).start();
    org.junit.jupiter.api.Assertions.assertEquals("books", client.inputReader().readLine());
    client.waitFor();
  }
}`

const GO_RECORD = `package orders

import ("os/exec"; "testing")

func TestRecord(t *testing.T) {
  output, _ := exec.Command("sh", "-c", "${ROUND_TRIP}", startBroker(t)).CombinedOutput()
  if string(output) != "books\\n" { t.Fatal(string(output)) }
}`

async function probe(command: string, tools: string): Promise<{ skip?: string }> {
  return (await run('sh', ['-c', command])).exitCode === 0 ? {} : { skip: `needs ${tools}` }
}

const LANGUAGES: Readonly<Record<string, Language>> = {
  python: {
    tools: await needs('python3-pytest', 'python3-confluent-kafka'),
    file: 'test_orders.py',
    command: `${PYTHON} -m pytest`,
    passed: /\b1 passed/,
  },
  java: {
    tools: await probe(
      'javac -version && test -e /usr/share/java/junit-platform-console.jar',
      "a JDK and Debian's junit5",
    ),
    file: 'OrdersTest.java',
    beside: { 'RecordTest.java': JAVA_RECORD },
    command: 'javac *.java && java org.junit.platform.console.ConsoleLauncher --select-class RecordTest',
    passed: /\b2 tests successful/,
  },
  go: {
    tools: await probe('go version', 'Go'),
    file: 'orders_test.go',
    beside: { 'record_test.go': GO_RECORD },
    command: 'go test -v -vet=off *_test.go',
    passed: /--- PASS: TestOrders.*--- PASS: TestRecord/s,
  },
}

const APPLICATIONS_PAGE = 'docs/develop/other-languages.md'
const CLIENTS_PAGE = 'docs/reference/tested-clients.md'
const FRANZ_MODULE = `${REPOSITORY}tests/compat/foreign/go-franz`

interface Application extends Pick<Language, 'tools' | 'file'> {
  /** Builds the application in this directory if necessary, and returns the command that runs it. */
  readonly prepare: (directory: TempDirectory) => Promise<string[]>
}

const javaObstacle = kafkaObstacle()

const APPLICATIONS: Readonly<Record<string, Application>> = {
  python: {
    tools: await needs('python3-confluent-kafka'),
    file: 'orders.py',
    prepare: async () => [PYTHON, 'orders.py'],
  },
  java: {
    tools: javaObstacle === null ? await probe('javac -version', 'a JDK') : { skip: javaObstacle },
    file: 'Orders.java',
    async prepare() {
      const jars = globSync(`${await kafkaJars()}/{kafka-clients,slf4j-api}-*.jar`)
      return ['java', '-cp', jars.join(':'), 'Orders.java']
    },
  },
  go: {
    tools: await probe(
      `cd "${FRANZ_MODULE}" && GOPROXY=off GOTOOLCHAIN=local go list -deps github.com/twmb/franz-go/pkg/kgo`,
      'Go, and "go mod download" in tests/compat/foreign/go-franz',
    ),
    file: 'main.go',
    async prepare(directory) {
      for (const name of ['go.mod', 'go.sum']) copyFileSync(`${FRANZ_MODULE}/${name}`, directory.of(name))
      await succeed('go', ['build', '-o', 'orders'], { cwd: directory.path })
      return [directory.of('orders')]
    },
  },
}

const blocks = manualBlocks().filter((block) => Object.hasOwn(LANGUAGES, block.language))

for (const { place, language, code } of blocks.filter(({ page }) => page === APPLICATIONS_PAGE)) {
  const { tools, file, prepare } = APPLICATIONS[language]!
  test(`the application at ${place} consumes the record that it has sent`, tools, async () => {
    using user = new TempDirectory('manual')
    await using cluster = await TestCluster.start({ topics: [{ name: 'orders', partitions: 2 }] })
    assert.ok(code.includes('localhost:9092'))
    writeFileSync(user.of(file), code.replaceAll('localhost:9092', cluster.bootstrap))
    await using child = new Child(await prepare(user), { cwd: user.path })
    await child.untilPrinted(/^two books$/m)
  })
}

for (const { place, language, code } of blocks.filter(
  ({ page }) => ![APPLICATIONS_PAGE, CLIENTS_PAGE].includes(page),
)) {
  const { tools, file, beside, command, passed } = LANGUAGES[language]!
  test(`the test at ${place} passes`, tools, async () => {
    using user = new TempDirectory('manual')
    symlinkSync(OTTLA, user.of('ottla'))
    for (const [name, text] of Object.entries({ [file]: code, ...beside })) writeFileSync(user.of(name), text)
    const env = {
      PATH: `${user.path}:${dirname(process.execPath)}:${process.env['PATH']}`,
      CLASSPATH: ['.', ...globSync(JUNIT_JARS)].join(':'),
    }
    const { output } = await succeed('sh', ['-c', command], { cwd: user.path, env })
    assert.match(output.toString(), passed)
  })
}

for (const { place, code } of blocks.filter(({ page }) => page === CLIENTS_PAGE)) {
  test(`the workaround at ${place} is that of the tested copier`, () => {
    const copier = readFileSync(`${REPOSITORY}tests/support/clients/reader.py`, 'utf8')
    for (const part of code.split(/(?<=^def .*\n)|\n\n/m)) assert.ok(copier.includes(part), part)
  })
}
