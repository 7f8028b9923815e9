/** Thrown if a text is not a value of its type. The message continues a sentence whose subject is that text. */
export class TextError extends Error {}
