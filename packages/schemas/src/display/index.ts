/** Decodes values to JSON text for display, including MessagePack. */
export { bytesJson, floatJson, listJson, numberJson, objectJson, plainText } from './json-values.ts'
export { mayBeMessagePack, messagePackJson } from './message-pack.ts'
