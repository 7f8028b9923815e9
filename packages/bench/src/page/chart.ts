/**
 * Draws line charts of latencies as SVG. The background is transparent, and every color has a contrast of at least 3:1
 * to both white and black, so one picture serves light and dark pages.
 */
import { numberText } from '../tables.ts'

export interface Style {
  readonly color: string
  /** SVG's `stroke-dasharray`. Default: a solid line. */
  readonly dashes?: string
  readonly width?: number
}

export interface Line extends Style {
  /** Each has its x, and a latency in ms. */
  readonly points: readonly (readonly [number, number])[]
  readonly hasMarkers?: boolean
}

export interface Panel {
  readonly title: string
  readonly xTitle: string
  /** The axis goes from the first to the last. */
  readonly xTicks: readonly number[]
  readonly lines: readonly Line[]
}

export interface Chart {
  readonly title: string
  readonly caption: string
  readonly legend: readonly (Style & { readonly label: string })[]
  /** The rows of a grid. All panels have the same logarithmic axis of latency. */
  readonly panels: readonly (readonly Panel[])[]
}

export const COLORS = { blue: '#2f81f7', orange: '#d9730d', gray: '#7a828c' } as const

const WIDTH = 840
const HEAD_HEIGHT = 62
const PANEL_HEIGHT = 270
const FOOT_HEIGHT = 26
/** The space around a panel's plot, for its title and the labels of its axes. */
const MARGIN = { left: 70, right: 20, top: 32, bottom: 48 }
const LEGEND_STEP = 118
/** Smaller latencies are drawn as this, because a logarithmic axis has no zero. */
const LATENCY_MS_MIN = 0.01

export function drawChart({ title, caption, legend, panels }: Chart): string {
  const height = HEAD_HEIGHT + panels.length * PANEL_HEIGHT + FOOT_HEIGHT
  const yTicks = logTicks(
    panels.flat().flatMap(({ lines }) => lines.flatMap(({ points }) => points.map(([, ms]) => ms))),
  )
  const plots = panels.flatMap((row, rowAt) =>
    row.flatMap((panel, columnAt) => {
      const width = WIDTH / row.length
      return drawPanel(panel, { x: columnAt * width, y: HEAD_HEIGHT + rowAt * PANEL_HEIGHT, width, yTicks })
    }),
  )
  const keys = legend.flatMap(({ label, ...style }, index) => {
    const x = MARGIN.left + index * LEGEND_STEP
    return [`<path d="M${x} 48h30" ${strokeOf(style)}/>`, text(label, { x: x + 36, y: 52 })]
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img" font-family="system-ui, sans-serif" font-size="13" fill="${COLORS.gray}">`,
    `<title>${escaped(title)}</title>`,
    text(title, { x: MARGIN.left, y: 24, more: 'font-size="17" font-weight="600"' }),
    ...keys,
    ...plots,
    text(caption, { x: MARGIN.left, y: height - 10, more: 'font-size="12"' }),
    '</svg>\n',
  ].join('\n')
}

/** Returns round numbers from 0 that include `max`. */
export function linearTicks(max: number): number[] {
  const unit = 10 ** Math.floor(Math.log10(max / 5))
  const step = unit * [1, 2, 5, 10].find((factor) => max / (unit * factor) <= 6)!
  return Array.from({ length: Math.ceil(max / step) + 1 }, (_, index) => index * step)
}

/** Returns the numbers of the series 1, 2, 5, 10, … that enclose the values. */
function logTicks(values: readonly number[]): number[] {
  const [min, max] = [Math.max(Math.min(...values), LATENCY_MS_MIN), Math.max(...values, LATENCY_MS_MIN)]
  const ticks: number[] = []
  for (let power = Math.floor(Math.log10(min)); (ticks.at(-1) ?? 0) <= max; power++)
    ticks.push(...[1, 2, 5].map((factor) => factor * 10 ** power))
  return ticks.slice(
    ticks.findLastIndex((tick) => tick <= min),
    ticks.findIndex((tick) => tick > max) + 1,
  )
}

function drawPanel(panel: Panel, place: { x: number; y: number; width: number; yTicks: readonly number[] }): string[] {
  const [{ xTicks, lines }, { yTicks }] = [panel, place]
  const [left, right] = [place.x + MARGIN.left, place.x + place.width - MARGIN.right]
  const [top, bottom] = [place.y + MARGIN.top, place.y + PANEL_HEIGHT - MARGIN.bottom]
  const xOf = scaleOf(xTicks, [left, right])
  const logOf = scaleOf(yTicks.map(Math.log), [bottom, top])
  const yOf = (ms: number): number => logOf(Math.log(Math.max(ms, LATENCY_MS_MIN)))
  const centered = 'text-anchor="middle"'
  return [
    text(panel.title, { x: left, y: top - 12, more: 'font-weight="600"' }),
    ...yTicks.flatMap((ms) => [
      `<path d="M${left} ${yOf(ms)}H${right}" stroke="${COLORS.gray}" stroke-opacity="0.25"/>`,
      text(`${numberText(ms)} ms`, { x: left - 6, y: yOf(ms) + 4, more: 'text-anchor="end" font-size="12"' }),
    ]),
    ...xTicks.map((x) => text(numberText(x), { x: xOf(x), y: bottom + 17, more: centered })),
    text(panel.xTitle, { x: (left + right) / 2, y: bottom + 35, more: centered }),
    ...lines.flatMap((line) => {
      const points = line.points.map(([x, ms]) => [xOf(x), yOf(ms)])
      const markers = line.hasMarkers === true ? points : []
      return [
        `<polyline points="${points.join(' ')}" fill="none" stroke-linejoin="round" ${strokeOf(line)}/>`,
        ...markers.map(([x, y]) => `<circle cx="${x}" cy="${y}" r="${(line.width ?? 1) + 1}" fill="${line.color}"/>`),
      ]
    }),
  ]
}

/** Maps the range of the ticks onto pixels, with one decimal. */
function scaleOf(ticks: readonly number[], [from, to]: readonly [number, number]): (value: number) => number {
  const [first, last] = [ticks[0]!, ticks.at(-1)!]
  return (value) => Math.round(10 * (from + ((value - first) / (last - first)) * (to - from))) / 10
}

function strokeOf({ color, dashes, width = 1 }: Style): string {
  return `stroke="${color}" stroke-width="${width}"${dashes === undefined ? '' : ` stroke-dasharray="${dashes}"`}`
}

function text(content: string, { x, y, more }: { x: number; y: number; more?: string }): string {
  return `<text x="${x}" y="${y}"${more === undefined ? '' : ` ${more}`}>${escaped(content)}</text>`
}

function escaped(content: string): string {
  return content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
}
