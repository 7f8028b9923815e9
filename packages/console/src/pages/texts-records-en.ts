/** The English texts of searching, showing, downloading and sending records. */
import type { ReasonCode } from '../api.ts'
import { many } from './plural.ts'

export const englishRecords = {
  // Records
  record: 'Record',
  startAt: 'Start',
  starts: { newest: 'Newest first', oldest: 'Oldest first', time: 'From a time', offset: 'From an offset' },
  allPartitions: 'All partitions',
  searchWhere: 'Where to search',
  searchRecords: 'Search records',
  searching: 'Searching',
  parts: {
    search: 'Everywhere',
    key: 'In keys',
    value: 'In values',
    header: 'In headers',
    field: 'JSON field',
    exactKey: 'Exact key',
  },
  fieldForm: 'Use the format customer.id=17, or compare with ==, !=, <, <=, > or >=',
  partExamples: {
    search: 'Find text in keys, values and headers',
    key: 'Text in the key',
    value: 'Text in the value',
    header: 'Text in a header',
    field: 'customer.id=17 or amount>=100',
    exactKey: 'Complete key',
  },
  filters: 'Start, partition and search scope',
  live: 'Live',
  liveNow: 'Records appear as they arrive.',
  pause: 'Pause',
  resume: 'Resume',
  pausedWith: (count: string) => `Paused. New records: ${count}`,
  skipped: (count: string) => `Skipped to keep up: ${count}`,
  download: 'Download',
  jsonLines: 'JSON Lines',
  preparing: 'Preparing the file',
  leftOut: (count: number) => `${many(count, 'record', 'records')} omitted from aborted or open transactions.`,
  saved: (count: number) => `${many(count, 'record', 'records')} saved`,
  partitionOffset: 'Partition · Offset',
  key: 'Key',
  value: 'Value',
  headers: 'Headers',
  empty: 'empty',
  noRecords: 'There are no records here.',
  noneFound: 'No matches. The search is case-sensitive.',
  readAndFound: (read: string, found: string) => `${read} read, ${found} found.`,
  waitingFor: (brokers: string) =>
    brokers === '' ? 'Waiting for the brokers' : `Waiting: broker ${brokers} is not responding`,
  readCount: (count: number) => `${many(count, 'record', 'records')}.`,
  ends: {
    complete: 'End of results.',
    limit: 'There may be more.',
    key: 'Only the partition that the key maps to was searched.',
    time: 'The search reached its time limit.',
    error: 'The search failed.',
    stopped: 'The search was stopped.',
  },
  stop: 'Stop',
  refresh: 'Refresh',
  goOn: 'Continue from here',
  otherPartitions: 'Search the other partitions',

  // Record details
  transactions: { aborted: 'aborted', open: 'open' },
  transactionExplained: {
    aborted: 'The transaction of this record was aborted. Consumers with read_committed do not receive it.',
    open: 'The transaction of this record was still open when it was read. Consumers with read_committed do not receive it yet.',
  },
  asNumber: (number: string) => `as a number ${number}`,
  partitionAndOffset: (partition: number, offset: string) => `Partition ${partition} · Offset ${offset}`,
  copyLink: 'Copy a link to this record',
  sendAgain: 'Resend',
  asTree: 'Tree',
  asText: 'Text',
  asHex: 'Hex',
  schema: (id: number | string) => `schema ${id}`,
  // English needs no translations here, because the server sends English.
  reasons: {} as Readonly<Partial<Record<ReasonCode, string>>>,
  findSame: (field: string) => `Find records with ${field}`,
  addColumn: (field: string) => `Show ${field} as a column`,
  removeColumn: (field: string) => `Hide the column ${field}`,
  onlyBeginning: 'This preview is truncated. The stored record is complete.',
  showAllOf: (size: string) => `Show all ${size}`,

  // Producing records
  sendRecord: 'Send a record',
  send: 'Send',
  byKey: 'By key',
  partitionAsBefore: 'Partition (same as original)',
  noKey: 'The record has no key.',
  tombstoneExplained: 'A record without a value is a tombstone: it deletes its key from a compacted topic.',
  formOf: (title: string) => `${title} format`,
  asSchema: 'Schema',
  sentWithSchema: ({
    subject,
    version,
    id,
  }: {
    subject: string
    version: number | undefined
    id: number | undefined
  }) =>
    `The JSON is encoded with ${version === undefined ? 'the latest schema' : `version ${version}`} of ${subject}${id === undefined ? '' : ` (schema ${id})`}.`,
  sentWithOwnSchema: (id: number | string, message: string | undefined) =>
    `The JSON is encoded like the original: schema ${id}${message === undefined ? '' : `, message ${message}`}.`,
  sentDecoded:
    'This text is sent as typed, without the encoding of the original. Its consumers probably cannot read it.',
  schemaAsBefore: 'Same schema as original',
  chooseSubject: 'Choose a subject',
  versionLabel: 'Version',
  protobufMessage: 'Message',
  messageNamed: (name: string) => `Message ${name}`,
  labelOfPart: (title: string, label: string) => `${title} ${label.toLowerCase()}`,
  useSample: 'Replace with a sample',
  protobufJson: 'Bytes are base64, as Protobuf’s libraries write them',
  protobufJsonOfOriginal:
    'The original is not shown in that JSON. Rewrite all its bytes fields and Struct values, or they will be stored with other values.',
  sentWithoutSchema: (subject: string) =>
    `This text is sent as typed, so consumers that expect the schema ${subject} cannot read it. To encode JSON, choose Schema.`,
  addHeader: 'Add a header',
  headerNumber: (number: number) => `Header ${number}`,
  nameOfHeader: (title: string) => `${title} name`,
  removeHeader: (title: string) => `Remove ${title.toLowerCase()}`,
  sendTheseAgain: 'Resend records',
  sendAllExplained:
    'Keys, values and headers are preserved. Partitions are preserved if the target topic has the same partition count. Records are sent oldest first. The command reads a JSON Lines download.',
  sendShown: (count: string) => `The ${count} shown`,
  sendFound: 'All search results',
  skipSent: (count: number, time: string) =>
    `Skip ${many(count, 'record', 'records')} already resent, most recently at ${time}`,
  tooManyToSend: (max: number) => `There are more than ${max} records. Use the command instead.`,
  notSent: (count: number) =>
    `${many(count, 'record was', 'records were')} skipped because of an aborted transaction or masked values.`,
  sentSoFar: (sent: number, all: number) => `${sent} of ${all} records were sent.`,
  allSent: (count: number, topic: string) => `${many(count, 'record', 'records')} sent to ${topic}`,
  recordSent: (partition: number, offset: string) => `Sent to partition ${partition}, offset ${offset}`,
}
