/** The "Connect a client" panel, which shows the bootstrap address, and sample consumer code in the most popular languages. */
import { h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import { useConsole } from './console-context.ts'
import { Choice, Code, Icon } from './parts.ts'

type Snippet = 'shell' | 'java' | 'python' | 'node'

const LOOPBACK = /^(localhost|127\.|\[?::1\]?)/

/**
 * If no topic is given, the shell sample also produces to a new topic. It never produces to an existing topic, which other applications may
 * be consuming.
 */
export function Connect({ bootstrap, topic }: { bootstrap: string; topic: string | null }): JSX.Element {
  const { t } = useConsole()
  const [chosen, setChosen] = useState<Snippet>('shell')
  const program =
    topic === null && chosen === 'shell' ? firstRecord(bootstrap) : SNIPPETS[chosen](bootstrap, topic ?? NEW_TOPIC)
  const isUnreachable = LOOPBACK.test(bootstrap) && !LOOPBACK.test(location.hostname)
  return h(
    'section',
    { class: 'connect' },
    h('h2', null, t.connect),
    h(Code, { text: bootstrap, label: t.bootstrap }),
    isUnreachable ? h('p', { class: 'caution' }, h(Icon, { name: 'bad' }), t.advertisedLocalhost) : null,
    h(Choice<Snippet>, {
      label: t.connect,
      value: chosen,
      options: [
        ['shell', t.shell],
        ['java', 'Java'],
        ['python', 'Python'],
        ['node', 'Node'],
      ],
      onChange: setChosen,
    }),
    h(Code, { text: program, label: t.program }),
  )
}

const NEW_TOPIC = 'orders'
const firstRecord = (bootstrap: string): string => `export OTTLA_BOOTSTRAP=${bootstrap}
echo 'hello' | ottla produce ${NEW_TOPIC}
ottla consume ${NEW_TOPIC} --follow`

const SNIPPETS: Readonly<Record<Snippet, (bootstrap: string, topic: string) => string>> = {
  shell: (bootstrap, topic) => `export OTTLA_BOOTSTRAP=${bootstrap}
ottla consume ${topic} --follow`,
  java: (bootstrap, topic) => `var consumer = new KafkaConsumer<String, String>(Map.of(
    "bootstrap.servers", "${bootstrap}",
    "group.id", "my-program",
    "auto.offset.reset", "earliest"),
    new StringDeserializer(), new StringDeserializer());
consumer.subscribe(List.of("${topic}"));
while (true) {
  for (var record : consumer.poll(Duration.ofSeconds(1)))
    System.out.println(record.value());
}`,
  python: (bootstrap, topic) => `from confluent_kafka import Consumer

consumer = Consumer({
    "bootstrap.servers": "${bootstrap}",
    "group.id": "my-program",
    "auto.offset.reset": "earliest",
})
consumer.subscribe(["${topic}"])
while True:
    record = consumer.poll(1)
    if record is not None and record.error() is None:
        print(record.value())`,
  node: (bootstrap, topic) => `import { Kafka } from 'ottla'

await using kafka = new Kafka({ brokers: '${bootstrap}' })
await using consumer = await kafka.consumer({
  group: 'my-program', topics: ['${topic}'], from: 'beginning',
})
await consumer.forEach(({ value }) => console.log(String(value)))`,
}
