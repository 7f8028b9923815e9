/** Converts text to the values of a schema's fields. */
export {
  BYTES_FORMS,
  type BytesForm,
  type BytesOf,
  shownBytes,
  strictBytes,
  unambiguousBlob,
  unambiguousText,
} from './bytes.ts'
export { TextError } from './text-error.ts'
export { type Destination, type TextOptions, TextReader, type TextType } from './text-reader.ts'
export { numberTimes, type TimeOf } from './time-numbers.ts'
export { type DateFormat, TimeReader } from './times.ts'
