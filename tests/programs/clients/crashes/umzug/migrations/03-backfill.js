exports.up = ({ context: qi }) => qi.sequelize.query("UPDATE users SET domain = split_part(email, '@', 2)");
