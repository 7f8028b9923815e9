// Programs import the error classes from this path.
const all = Object.entries(require('../dist/index.cjs'))

module.exports = Object.fromEntries(all.filter(([name]) => name.startsWith('KafkaJS')))
