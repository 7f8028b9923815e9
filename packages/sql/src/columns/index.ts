/** The columns of a topic and their types. Nothing here loads DuckDB. */
export {
  type ColumnType,
  columnTypeOf,
  DECIMAL_DIGITS_MAX,
  EXACT_NUMBERS,
  NUMBERS,
  OBJECTS,
  type ScalarName,
  STRUCT_FIELDS_MAX,
  SUM_DIGITS,
} from './column-type.ts'
export { addJson, EMPTY_VALUE, fitsDouble, SAFE_DIGITS } from './json-copier.ts'
export { formText, type KeyField, type KeyForm, KeyForms } from './key-forms.ts'
export {
  type Declare,
  hasSchemaId,
  type RegistrySource,
  SchemaDecoders,
  VALUE_COLUMN,
} from './schema-decoders.ts'
export { COLUMNS_MAX, decimalDigits, type Field, KIND, Shape, widen } from './shape.ts'
