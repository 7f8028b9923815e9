/** Converts text to the values of a schema's fields. */
export { BYTES_FORMS, type BytesForm, type BytesOf, exportedForm, shownBytes, unambiguousBlob } from './bytes.ts'
export { TextError } from './text-error.ts'
export { type Destination, type TextOptions, TextReader, type TextType } from './text-reader.ts'
