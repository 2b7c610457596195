const { DataTypes } = require("sequelize");

exports.up = async ({ context: qi }) => {
  await qi.createTable("users", {
    id: { type: DataTypes.INTEGER, primaryKey: true, autoIncrement: true },
    email: { type: DataTypes.STRING, allowNull: false },
    createdAt: { type: DataTypes.DATE, allowNull: false },
  });
  const emails = ["ada@example.com", "bo@example.org", "cy@example.net"];
  await qi.bulkInsert("users", emails.map((email) => ({ email, createdAt: new Date() })));
};
