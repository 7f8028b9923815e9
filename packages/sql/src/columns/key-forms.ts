/**
 * Gives equal keys one text, although their schema has changed, and notices the changes after which keys cannot be
 * compared. The first key sets the order of the fields and the notation of their numbers, so the keys of an unchanged
 * schema keep their text.
 */

export interface KeyField {
  readonly name: string
  readonly json: string
  /** What the JSON text does not show: that a string is a decimal, or a time. */
  readonly is?: 'decimal' | 'time' | undefined
}

/**
 * The name and the type of each field. It is empty for text and bytes. Another single value is one field without a
 * name.
 */
export type KeyForm = readonly (readonly [name: string, type: string])[]

/** Further forms are not remembered, and not reported. */
const FORMS_MAX = 10
const NULL = 'null'
const DECIMAL = /^"?(-?\d+)(?:\.(\d*?)0*)?"?$/

export class KeyForms {
  readonly forms: KeyForm[]

  constructor(forms: readonly KeyForm[] = []) {
    this.forms = [...forms]
  }

  /** Remembers the form of a key, if that is new. */
  add(fields: readonly KeyField[]): void {
    this.#add(fields.map((field) => [field.name, typeOf(field)]))
  }

  /**
   * Like `add`, but first writes the key as the first one was written. A field that this has not, and that is null, is
   * left out.
   */
  addRespelled(given: readonly KeyField[]): string {
    const [first] = this.forms
    const indexOf = ({ name }: KeyField): number => first?.findIndex(([known]) => known === name) ?? -1
    const fields = given
      .filter((field) => first === undefined || field.json !== NULL || indexOf(field) >= 0)
      .sort((a, b) => (indexOf(a) < 0 || indexOf(b) < 0 ? indexOf(b) - indexOf(a) : indexOf(a) - indexOf(b)))
      .map((field) => inNotationOf(first?.[indexOf(field)]?.[1], field))
    this.#add(fields.map(({ name, type }) => [name, type]))
    return `{${fields.map(({ name, json }) => `${JSON.stringify(name)}:${json}`).join(',')}}`
  }

  /** Like `addRespelled`, for a key that is no record. */
  addSingle(given: Omit<KeyField, 'name'>): string {
    const wanted = this.forms[0]?.find(([name]) => name === '')?.[1]
    const { json, type } = inNotationOf(wanted, { name: '', ...given })
    if (type !== NULL) this.#add(type === 'string' ? [] : [['', type]])
    return json
  }

  #add(form: KeyForm): void {
    const index = this.forms.findIndex((known) => isSame(known, form))
    const known = this.forms[index]
    if (known?.some(([, type]) => type === NULL))
      this.forms[index] = known.map((field, i) => (field[1] === NULL ? form[i]! : field))
    else if (known === undefined && this.forms.length < FORMS_MAX) this.forms.push(form)
  }
}

export function formText(form: KeyForm): string {
  return form.length === 0 ? 'text' : `(${form.map((field) => field.join(' ').trim()).join(', ')})`
}

function isSame(a: KeyForm, b: KeyForm): boolean {
  const isLike = ([name, type]: KeyForm[number], i: number): boolean =>
    name === b[i]![0] && (type === b[i]![1] || type === NULL || b[i]![1] === NULL)
  return a.length === b.length && a.every(isLike)
}

function typeOf({ json, is }: KeyField): string {
  if (is !== undefined) return `${is}(${/\.(\d+)/.exec(json)?.[1]?.length ?? 0})`
  return { '"': 'string', '{': 'record', '[': 'list', t: 'boolean', f: 'boolean', n: NULL }[json[0]!] ?? 'number'
}

/** An integer is a JSON number, and a decimal is a string with all of its places. */
function inNotationOf(wanted: string | undefined, field: KeyField): { name: string; json: string; type: string } {
  const { name, json } = field
  const type = typeOf(field)
  const isNumeric = (one: string): boolean => one === 'number' || one.startsWith('decimal')
  const isConverted = wanted !== undefined && wanted !== type && isNumeric(wanted) && isNumeric(type)
  const [, whole, places = ''] = (isConverted && DECIMAL.exec(json)) || []
  if (whole === undefined) return { name, json, type }
  const fraction = places.padEnd(Number(/\d+/.exec(wanted!) ?? 0), '0')
  const text = fraction === '' ? whole : `${whole}.${fraction}`
  return { name, json: wanted === 'number' ? text : `"${text}"`, type: wanted! }
}
