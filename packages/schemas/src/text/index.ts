/** Converts text to the values of a schema's fields. */
export { type BytesForm, jsonBytesReader, unambiguousBlob } from './bytes.ts'
export { TextError } from './text-error.ts'
export { type Destination, type TextOptions, TextReader, type TextType } from './text-reader.ts'
export { numberTimes } from './time-numbers.ts'
export { type DateFormat, TimeReader } from './times.ts'
