// Programs import the partitioners from this path.
module.exports = require('../../../dist/index.cjs').Partitioners
