/** Decodes values to JSON text for display, including MessagePack and the envelopes of Kafka Connect. */
export { ConnectJson, mayBeConnectJson } from './connect-json.ts'
export {
  bytesJson,
  bytesText,
  floatJson,
  HEX_BYTES,
  hexJson,
  listJson,
  numberJson,
  objectJson,
  plainText,
} from './json-values.ts'
export { mayBeMessagePack, messagePackJson } from './message-pack.ts'
