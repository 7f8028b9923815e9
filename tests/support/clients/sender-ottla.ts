/** Ottla's producer. tests/compat/events/sender.ts describes the arguments, the input and the output. */
import { openClient } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { sendInput } from './sender-input.ts'

const [bootstrap = '', topic = '', , metadataAgeMs] = process.argv.slice(2)
const age = metadataAgeMs === undefined ? {} : { metadataAgeMsMax: Number(metadataAgeMs) }
const producer = new Producer(await openClient({ bootstrap, ...age }))
await sendInput((records) => producer.sendBatch(topic, records))
