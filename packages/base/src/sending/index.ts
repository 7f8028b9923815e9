/** Ranges of files as parts of messages, and the interface that sends them. */
export {
  type FileRange,
  type FileSender,
  type FileSpan,
  isFileRange,
  type MessagePart,
  type OpenedFileSender,
} from './file-sender.ts'
export { openNodeFileSender } from './node-file-sender.ts'
