<?xml version="1.0"?>
<!DOCTYPE suppressions PUBLIC "-//Checkstyle//DTD SuppressionFilter Configuration 1.2//EN"
  "https://checkstyle.org/dtds/suppressions_1_2.dtd">
<suppressions>
  <!-- Each file is a program that runs by its file or class name. -->
  <suppress checks="PackageDeclaration" files="."/>
</suppressions>
