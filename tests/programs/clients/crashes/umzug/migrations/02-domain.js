const { DataTypes } = require("sequelize");

exports.up = ({ context: qi }) => qi.addColumn("users", "domain", DataTypes.STRING);
