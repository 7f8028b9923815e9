/** Thrown if a cell is not a value of its type. The message continues a sentence whose subject is the cell. */
export class CellError extends Error {}
