/** Makes JSON text of decoded records, in the form in which the console shows them. */
import { decimalText } from '@ottla/client/registry/decimal-text.ts'
import { timeText } from '@ottla/client/registry/time-text.ts'
import type { ValueMaker } from '@ottla/client/registry/value-maker.ts'
import { bytesJson, floatJson, listJson, numberJson, objectJson } from './json-values.ts'

export const jsonMaker: ValueMaker<string> = {
  null: 'null',
  boolean: String,
  integer: String,
  float: floatJson,
  double: numberJson,
  bytes: bytesJson,
  string: (value) => JSON.stringify(value),
  decimal: decimalText,
  time: (value, time) => `"${timeText(value, time)}"`,
  list: listJson,
  map: (names, values) => objectJson(names.map((name, index) => [name, values[index]!])),
  record: (names) => {
    const starts = names.map((name, index) => `${index === 0 ? '{' : ','}${JSON.stringify(name)}:`)
    if (starts.length === 0) return () => '{}'
    return (values) => {
      let json = ''
      for (let i = 0; i < starts.length; i++) json += starts[i]! + values[i]!
      return `${json}}`
    }
  },
  named: (type, value) => objectJson([[type, value]]),
}
