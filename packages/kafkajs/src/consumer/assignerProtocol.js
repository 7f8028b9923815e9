// Programs import the format of assignments from this path.
module.exports = require('../../dist/index.cjs').AssignerProtocol
